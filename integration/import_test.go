package integration

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// TestImportedInstance runs agents with the result of import. The addresses of a keepalived
// instance stay together between hosts of equal priority, and its script runs once on each.
func TestImportedInstance(t *testing.T) {
	t.Parallel()
	var vips []netip.Addr
	for range 4 {
		vips = append(vips, ipv4.addr(int(addresses.Add(1))))
	}
	s := newSceneOf(t, 50*time.Millisecond, vips...)
	h1, h2 := s.Servers[0], s.Servers[1]

	first, notified1 := s.startImported(h1)
	s.await(s.allOn(h1, vips...))
	s.await(notified1)

	_, notified2 := s.startImported(h2)
	s.await(s.memberOn(h2))
	s.pass(3 * time.Second) // longer than preempt_delay
	s.holds(s.allOn(h1, vips...))

	s.stop(first)
	s.await(s.allOn(h2, vips...))
	s.await(notified2)
	s.holds(notified1)
}

// startImported starts an agent from a keepalived configuration with the scene's addresses. The
// condition is met while notify_master has run exactly once, with its argument unchanged.
func (s *scene) startImported(h *lab.Host) (*lab.Process, condition) {
	s.t.Helper()
	script := filepath.Join(h.Dir, s.name+"-notify")
	s.NoError(os.WriteFile(script, []byte("#!/bin/sh\necho \"$1\" >>\"$0.log\"\n"), 0o755))
	text := fmt.Sprintf("vrrp_instance A {\ninterface eth0\nnotify_master \"%s pa$word;x\"\nvirtual_ipaddress {\n", script)
	for _, vip := range s.vips {
		text += vip.String() + "\n"
	}
	file, err := h.WriteFile(s.name+".conf", []byte(text+"}\n}\n"))
	s.NoError(err)
	converted, err := h.Run(s.t.Context(), lab.Command{Args: []string{s.ConsulVIP, "import", "-strict", file}})
	s.NoError(err)
	return s.startFrom(h, s.configure(h, s.head(config{})+string(converted))), condition{"one run of notify_master on " + h.Name, func() error {
		log, err := os.ReadFile(script + ".log")
		if err == nil && string(log) != "pa$word;x\n" {
			return fmt.Errorf("its log is %q", log)
		}
		return err
	}}
}
