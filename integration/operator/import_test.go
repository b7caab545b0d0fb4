package operator

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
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
	return s.StartFrom(h, importOn(s, h, text+"}\n}\n")), scene.Expect("one run of notify_master on "+h.Name, func() error {
		log, err := os.ReadFile(script + ".log")
		if err == nil && string(log) != "pa$word;x\n" {
			return fmt.Errorf("its log is %q", log)
		}
		return err
	})
}

// TestImportedNotifyBackup has a service that may run only on the owner. A file stands for it.
func TestImportedNotifyBackup(t *testing.T) {
	t.Parallel()
	scene.Tries(t, importedNotifyBackup)
}

func importedNotifyBackup(t *testing.T) {
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	service := func(h *lab.Host) string { return filepath.Join(h.Dir, s.Name+".service") }
	runsOn := func(h *lab.Host, want bool) scene.Condition {
		return scene.Expect(fmt.Sprintf("the service to run on %s: %t", h.Name, want), func() error {
			if _, err := os.Stat(service(h)); (err == nil) != want {
				return fmt.Errorf("it runs: %t", err == nil)
			}
			return nil
		})
	}
	configure := func(h *lab.Host) string {
		return importOn(s, h, fmt.Sprintf(`vrrp_instance MAIL {
interface eth0
nopreempt
virtual_ipaddress {
%s
}
notify_master "/usr/bin/touch %[2]s"
notify_backup "/usr/bin/rm -f %[2]s"
}
`, s.VIP, service(h)))
	}

	file := configure(h1)
	start := func() *lab.Process { return s.StartFrom(h1, file, scene.Restartable) }
	owner := start()
	s.Await(s.OwnedBy(h1))
	s.Await(runsOn(h1, true))

	s.NoError(os.WriteFile(service(h2), nil, 0o644)) // h2 has booted with the service enabled
	s.StartFrom(h2, configure(h2))
	s.Await(runsOn(h2, false))
	s.Await(s.Store.MemberOn(h2))

	s.Replace(owner, syscall.SIGINT, start) // acquired does not run again, so nothing would start the service
	s.Holds(s.OwnedBy(h1))
	s.Holds(runsOn(h1, true))
}

// importOn converts a keepalived configuration on a host, and returns the file for its agent.
func importOn(s *scene.Scene, h *lab.Host, conf string) string {
	s.T.Helper()
	file, err := h.WriteFile(s.Name+".conf", []byte(conf))
	s.NoError(err)
	converted, err := h.Run(s.T.Context(), lab.Command{Args: []string{s.ConsulVIP, "import", file}})
	s.NoError(err)
	return s.Configure(h, s.Head(scene.Config{})+string(converted))
}
