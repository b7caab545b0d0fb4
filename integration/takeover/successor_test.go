package takeover

import (
	"sync"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestSuccessorHasJustDied moves an address while Consul still counts its successor as a member. The third host has
// it long before Consul notices.
func TestSuccessorHasJustDied(t *testing.T) {
	for name, leave := range map[string]func(s *scene.Scene, owner *lab.Process){
		"stop":  func(s *scene.Scene, owner *lab.Process) { s.Signal(owner, syscall.SIGTERM) },
		"drain": func(s *scene.Scene, owner *lab.Process) { s.Store.Put(scene.DrainKey(owner.Host.Name), "") },
	} {
		t.Run(name, func(t *testing.T) {
			s := scene.NewWithClients(t)
			owner := s.StartOn(scene.Config{}, s.Servers[0])[0]
			s.StartInLine(scene.Config{}, s.Servers[1:]...)
			s.Faults.Dies(s.Servers[1])
			leave(s, owner)
			s.Await(s.OwnedBy(s.Servers[2]))
			t.Logf("%v without an answer", s.Pinger.Report().Longest().Length())
			s.Traffic.GapsBelow(scene.QuickEnough)
		})
	}
}

// TestHandoverAfterADefendedClaim stops an owner that has defended its address against a host that still has it.
// The successor does not become a second owner.
func TestHandoverAfterADefendedClaim(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	procs := s.StartOn(scene.Config{VIP: `on_conflict = "defend"`}, s.Servers[:2]...)
	owner, next, stranger := procs[0], procs[1], s.Client
	s.Excused = func(lab.Double) bool { return true } // the owner and the stranger; the successor is checked below
	s.NoError(stranger.AddAddress("eth0", scene.PrefixOf(s.VIP)))
	leave := sync.OnceFunc(func() { s.NoError(stranger.RemoveAddress("eth0", scene.PrefixOf(s.VIP))) })
	t.Cleanup(leave)
	s.Faults.Claim(lab.ARPRequest, stranger.MAC)
	s.Await(scene.Mentions(owner, "address conflict"))

	s.Stop(owner)
	s.AwaitWithin(scene.SessionTTL+scene.Soon, scene.Mentions(next, "address contested"))
	s.NotContains(lab.HostsOf(s.Wire.Owned(s.VIP)), next.Host.Name)
	leave()
	s.AwaitWithin(scene.BackOff+scene.Soon, s.OwnedBy(next.Host))
}
