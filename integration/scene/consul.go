package scene

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Retry repeats something that is safe to repeat until it succeeds.
func (s *Scene) Retry(what string, do func() error) {
	s.T.Helper()
	s.Await(Expect(what+" to succeed", do))
}

// ConsulReady waits until Consul is whole again. It works in a cleanup.
func (s *Scene) ConsulReady() {
	s.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*Soon)
	defer cancel()
	s.NoError(s.Cluster.WaitReady(ctx))
}

// ConsulCLI runs a command of the Consul binary on a host.
func (s *Scene) ConsulCLI(h *lab.Host, args ...string) {
	s.T.Helper()
	s.Retry(fmt.Sprintf("%q", args), func() error {
		_, err := h.Run(s.T.Context(), lab.Command{Args: append([]string{s.Consul}, args...)})
		return err
	})
}

// ByRole returns the hosts, first one whose Consul server has this role now.
func (s *Scene) ByRole(role string) []*lab.Host {
	s.T.Helper()
	var leader *lab.ConsulAgent
	s.Retry("asking for the leader", func() (err error) {
		leader, err = s.Cluster.Leader()
		return err
	})
	hosts := slices.DeleteFunc(slices.Clone(s.Servers), func(h *lab.Host) bool { return h == leader.Host })
	if role == "leader" {
		return append([]*lab.Host{leader.Host}, hosts...)
	}
	return append(hosts, leader.Host)
}

// Ranked returns the hosts, first those whose Consul agent is the leader, or is not.
func (s *Scene) Ranked(leaderFirst bool) []*lab.Host {
	s.T.Helper()
	var first, last []*lab.Host
	s.Retry("finding Consul's leader", func() error {
		leader, err := s.Cluster.Leader()
		first, last = nil, nil
		for _, h := range s.Servers {
			if err == nil && (leader.Host == h) == leaderFirst {
				first = append(first, h)
			} else {
				last = append(last, h)
			}
		}
		return err
	})
	return append(first, last...)
}

// UseServerBut makes the test itself ask a Consul server that is not on this host.
func (s *Scene) UseServerBut(h *lab.Host) {
	for _, a := range s.Cluster.Servers {
		if a.Host != h {
			s.ConsulServer = a
		}
	}
}

// ConsulLock is a "consul lock" of the address.
type ConsulLock struct {
	*lab.Process
	s     *Scene
	input *os.File
}

// StartConsulLock starts "consul lock" on a host and waits until it contends. Its
// command runs until release.
func (s *Scene) StartConsulLock(h *lab.Host) *ConsulLock {
	s.T.Helper()
	output, input, err := os.Pipe()
	s.NoError(err)
	s.T.Cleanup(func() { output.Close(); input.Close() })
	p := s.Launch(h, "consul lock", lab.Command{
		Args:  []string{s.Consul, "lock", "-verbose", "-pass-stdin", s.Name + "/" + s.VIP.String(), "cat"},
		Stdin: output,
	})
	s.Await(Outputs(p, "Attempting lock acquisition"))
	return &ConsulLock{p, s, input}
}

// Holds is met when it has the lock.
func (l *ConsulLock) Holds() Condition { return l.s.CLI.StatusIs(l.Host, "foreign") }

// Release ends the command that runs under the lock.
func (l *ConsulLock) Release() {
	l.s.T.Helper()
	l.s.NoError(l.input.Close())
}
