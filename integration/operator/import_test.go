package operator

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestImportedInstance runs agents with the result of import. The addresses of a keepalived
// instance stay together between hosts of equal priority, and its script runs once on each.
func TestImportedInstance(t *testing.T) {
	t.Parallel()
	var vips []netip.Addr
	for range 4 {
		vips = append(vips, scene.IPv4.Next())
	}
	s := scene.NewOf(t, 50*time.Millisecond, vips...)
	h1, h2 := s.Servers[0], s.Servers[1]

	first, notified1 := startImported(s, h1)
	s.Await(s.Addresses.AllOn(h1, vips...))
	s.Await(notified1)

	_, notified2 := startImported(s, h2)
	s.Await(s.Store.MemberOn(h2))
	s.Pass(3 * time.Second) // longer than preempt_delay
	s.Holds(s.Addresses.AllOn(h1, vips...))

	s.Stop(first)
	s.Await(s.Addresses.AllOn(h2, vips...))
	s.Await(notified2)
	s.Holds(notified1)
}

// startImported starts an agent from a keepalived configuration with the scene's addresses. The
// condition is met while notify_master has run exactly once, with its argument unchanged.
func startImported(s *scene.Scene, h *lab.Host) (*lab.Process, scene.Condition) {
	s.T.Helper()
	script := filepath.Join(h.Dir, s.Name+"-notify")
	s.NoError(os.WriteFile(script, []byte("#!/bin/sh\necho \"$1\" >>\"$0.log\"\n"), 0o755))
	text := fmt.Sprintf("vrrp_instance A {\ninterface eth0\nnotify_master \"%s pa$word;x\"\nvirtual_ipaddress {\n", script)
	for _, vip := range s.VIPs {
		text += vip.String() + "\n"
	}
	file, err := h.WriteFile(s.Name+".conf", []byte(text+"}\n}\n"))
	s.NoError(err)
	converted, err := h.Run(s.T.Context(), lab.Command{Args: []string{s.ConsulVIP, "import", file}})
	s.NoError(err)
	return s.StartFrom(h, s.Configure(h, s.Head(scene.Config{})+string(converted))), scene.Expect("one run of notify_master on "+h.Name, func() error {
		log, err := os.ReadFile(script + ".log")
		if err == nil && string(log) != "pa$word;x\n" {
			return fmt.Errorf("its log is %q", log)
		}
		return err
	})
}
