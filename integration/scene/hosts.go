package scene

import (
	"os"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Launch starts another program than consul-vip agent, until the end of the test.
func (s *Scene) Launch(h *lab.Host, name string, c lab.Command) *lab.Process {
	s.T.Helper()
	p, err := h.Start(c)
	s.NoError(err)
	s.Others = append(s.Others, p)
	s.LogOf(name, p)
	return p
}

// Shell runs a fix on a host.
func (s *Scene) Shell(h *lab.Host, line string) {
	s.T.Helper()
	_, err := h.Run(s.T.Context(), lab.Command{
		Args: []string{"sh", "-ec", `consul_vip() { "$0" "$@"; }; ` + strings.Replace(line, "consul-vip ", "consul_vip ", 1), s.ConsulVIP},
		Env:  []string{"PATH=/usr/sbin:/sbin:" + os.Getenv("PATH")},
	})
	s.NoError(err, line)
}

// IP runs commands of iproute2 on a host.
func (s *Scene) IP(h *lab.Host, commands ...string) {
	s.T.Helper()
	for _, c := range commands {
		_, err := h.Run(s.T.Context(), lab.Command{Args: strings.Fields("ip " + c)})
		s.NoError(err)
	}
}

// HostNamed returns the server of this name, or nil.
func (s *Scene) HostNamed(name string) *lab.Host {
	for _, h := range s.Servers {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// Names returns the names of hosts.
func Names(hosts []*lab.Host) []string {
	var list []string
	for _, h := range hosts {
		list = append(list, h.Name)
	}
	return list
}

// CablesOf returns the interfaces that a host has from the start.
func CablesOf(h *lab.Host) []string { return slices.Compact([]string{"eth0", h.ConsulInterface}) }

// Nobody is an ordinary user.
const Nobody = "65534"

// Setpriv is the command that runs args with these options of setpriv(1).
func Setpriv(options []string, args ...string) []string {
	return append(append([]string{"setpriv"}, options...), args...)
}
