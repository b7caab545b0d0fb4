package integration

import (
	"fmt"
	"sync"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// TestSuccessorHasJustDied moves an address while Consul still counts its successor as a member. The third host has
// it long before Consul notices.
func TestSuccessorHasJustDied(t *testing.T) {
	for name, leave := range map[string]func(s *scene, owner *lab.Process){
		"stop":  func(s *scene, owner *lab.Process) { s.signal(owner, syscall.SIGTERM) },
		"drain": func(s *scene, owner *lab.Process) { s.put(drainKey(owner.Host.Name), "") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newClientsScene(t)
			owner := s.startOn(config{}, s.Servers[0])[0]
			s.startInLine(config{}, s.Servers[1:]...)
			s.dies(s.Servers[1])
			leave(s, owner)
			s.await(s.ownedBy(s.Servers[2]))
			t.Logf("%v without an answer", s.client.Report().Longest().Length())
			s.gapsBelow(quickEnough)
		})
	}
}

// startInLine starts standbys that rank in this order, behind an owner with the default priority.
func (s *scene) startInLine(c config, hosts ...*lab.Host) {
	s.t.Helper()
	lines := c.vip
	for i, h := range hosts {
		c.vip = fmt.Sprintf("%s\npriority = %d", lines, 110+i)
		p := s.startStandby(h, c)
		s.await(mentions(p, "another node holds the lock")) // a new process leaves any other free lock alone
	}
}

// TestHandoverAfterADefendedClaim stops an owner that has defended its address against a host that still has it.
// The successor does not become a second owner.
func TestHandoverAfterADefendedClaim(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	procs := s.startOn(config{vip: `on_conflict = "defend"`}, s.Servers[:2]...)
	owner, next, stranger := procs[0], procs[1], s.Client
	s.excused = func(lab.Double) bool { return true } // the owner and the stranger; the successor is checked below
	s.NoError(stranger.AddAddress("eth0", prefixOf(s.vip)))
	leave := sync.OnceFunc(func() { s.NoError(stranger.RemoveAddress("eth0", prefixOf(s.vip))) })
	t.Cleanup(leave)
	s.claim(lab.ARPRequest, stranger.MAC)
	s.await(mentions(owner, "address conflict"))

	s.stop(owner)
	s.await(mentions(next, "address contested"))
	s.NotContains(lab.HostsOf(s.observer.Owned(s.vip)), next.Host.Name)
	leave()
	s.awaitWithin(backOff+soon, s.ownedBy(next.Host))
}
