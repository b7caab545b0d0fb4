package scene

import (
	"syscall"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// Keepalived runs keepalived with a configuration, at most until the end of the test.
func (sv Services) Keepalived(h *lab.Host, config string) *lab.Process {
	s := sv.s
	s.T.Helper()
	file, err := h.WriteFile(s.Name+"-keepalived.conf", []byte(config))
	s.NoError(err)
	p := s.Launch(h, "keepalived", lab.Command{Args: []string{
		needs.Program(s.T, "keepalived"), "-n", "-l", "-G", "-f", file, "-p", file + ".pid", "-r", file + ".vrrp.pid",
	}})
	s.T.Cleanup(func() { // a kill would leave the addresses bound
		_ = p.Signal(syscall.SIGTERM) // an error says that it has ended
		s.Await(Ended(p))
	})
	return p
}
