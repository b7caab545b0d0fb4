package takeover

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// lastMAC belongs to another stranger. A conflict with it proves that the owner has read
// every frame that was sent before.
var lastMAC = net.HardwareAddr{2, 0, 0, 0, 0xff, 2}

// conflictWith is met when a process has logged one conflict, with this address.
func conflictWith(p *lab.Process, mac net.HardwareAddr) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s to log one conflict, with %s", p.Host.Name, mac), func() error {
		conflicts := scene.Logged(p, "address conflict")
		if len(conflicts) != 1 || conflicts[0].Get("mac") != mac.String() {
			return fmt.Errorf("%v", conflicts)
		}
		return nil
	})
}

// TestForeignClaim has a stranger claim the address. The owner lets go of it at
// once and exits with the code of a conflict.
func TestForeignClaim(t *testing.T) {
	for _, f := range scene.Families {
		for name, claim := range f.Claims {
			t.Run(name, func(t *testing.T) {
				s := scene.NewOfFamily(t, scene.SharedLab(t), f)
				p := s.StartAll(scene.Config{})[0]
				h1 := p.Host
				s.NoError(s.Observer.Send("eth0", claim(scene.StrangerMAC, s.VIP)))
				s.Exits(p, 5, scene.Soon)
				s.Holds(s.Addresses.NotOn(h1))
				s.Holds(conflictWith(p, scene.StrangerMAC))

				released := scene.Logged(p, "released the address")
				s.Len(released, 1)
				reaction, err := time.ParseDuration(released[0].Get("reaction"))
				s.NoError(err)
				t.Logf("unbound %v after the frame", reaction)
				s.Less(reaction, time.Second, "reaction")

				s.Traffic.Seen(h1, s.TakenOver(h1))
			})
		}
	}
}

func TestOnConflictQuit(t *testing.T) {
	s := scene.New(t)
	p := s.StartAll(scene.Config{VIP: `on_conflict = "quit"`})[0]
	s.Faults.Claim(lab.ARPRequest, scene.StrangerMAC)
	s.Exits(p, 0, scene.Soon)
	s.Holds(s.Addresses.NotOn(p.Host))
	s.Traffic.Seen(p.Host, s.TakenOver(p.Host))
}

// TestOnConflictDefend requires the owner to announce the address against a claim. All
// other announcements are over, or an hour away.
func TestOnConflictDefend(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	p := s.StartAll(scene.Config{VIP: "on_conflict = \"defend\"\nannounce { interval = \"1h\" }"})[0]
	s.Await(s.Traffic.BurstOver(s.VIP))
	ownership := s.Ownership(p)
	s.Faults.Claim(lab.ARPRequest, scene.StrangerMAC)
	s.Await(conflictWith(p, scene.StrangerMAC))
	s.Await(scene.Expect("a frame that defends the address", func() error {
		if n := s.Traffic.Frames(s.VIP); n <= scene.Burst {
			return fmt.Errorf("%d frames since it was bound", n)
		}
		return nil
	}))
	ownership.Unbroken()
	s.Traffic.Announced(p.Host)
	s.Traffic.Seen(p.Host)
}

// TestOnConflictLog has the owner do nothing about a claim: its next periodic
// announcement wins the client back.
func TestOnConflictLog(t *testing.T) {
	s := scene.New(t)
	p := s.StartAll(scene.Config{VIP: `on_conflict = "log"`})[0]
	s.Faults.Claim(lab.ARPRequest, scene.StrangerMAC)
	s.Await(conflictWith(p, scene.StrangerMAC))
	s.Await(s.OwnedBy(p.Host))
	s.Traffic.Seen(p.Host)
	s.Await(scene.InState(p, "active"))
}

// TestNoConflict sends the owner frames in which no stranger claims its address.
func TestNoConflict(t *testing.T) {
	t.Parallel()
	scene.InFamilies(t, func(_ *testing.T, s *scene.Scene, f scene.Family) {
		noConflict(s, f, func(*lab.Host) {
			for _, frame := range f.Harmless(scene.StrangerMAC, s.VIP) {
				s.NoError(s.Observer.Send("eth0", frame))
			}
		})
	})
}

// TestNoConflictWithItself has the owner's second interface claim its address.
func TestNoConflictWithItself(t *testing.T) {
	scene.InFamilies(t, func(_ *testing.T, s *scene.Scene, f scene.Family) {
		noConflict(s, f, func(owner *lab.Host) {
			own := net.HardwareAddr{2, 0, 0, 0, 1, 1}
			s.NoError(owner.AddInterface("eth1", own))
			s.T.Cleanup(func() { s.NoError(owner.RemoveInterface("eth1")) })
			for _, claim := range f.Claims {
				s.NoError(owner.Send("eth1", claim(own, s.VIP)))
			}
		})
	})
}

// noConflict requires that what send does ends no process, unlike the claim after it.
func noConflict(s *scene.Scene, f scene.Family, send func(owner *lab.Host)) {
	s.T.Helper()
	p := s.StartAll(scene.Config{})[0]
	send(p.Host)
	s.Await(s.OwnedBy(p.Host))

	for _, claim := range f.Claims {
		s.NoError(s.Observer.Send("eth0", claim(lastMAC, s.VIP)))
		break
	}
	s.Exits(p, 5, scene.Soon)
	s.Holds(conflictWith(p, lastMAC))
	s.TakenOver(p.Host)
}

// TestStranger has a host answer for the address that runs no consul-vip. The next
// instance that gets the lock does not bind the address and goes on. It serves the
// address once the stranger has left.
func TestStranger(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2, stranger := s.Servers[0], s.Servers[1], s.Client
	s.NoError(s.StartOn(scene.Config{}, h1)[0].Kill())
	s.AwaitWithin(scene.DeadManAfterBind+scene.Slack, s.Addresses.NotOn(h1))
	s.NoError(stranger.AddAddress("eth0", scene.PrefixOf(s.VIP)))
	leave := sync.OnceFunc(func() { s.NoError(stranger.RemoveAddress("eth0", scene.PrefixOf(s.VIP))) })
	t.Cleanup(leave)

	p := s.Start(h2, scene.Config{})
	const contested = "address contested"
	s.AwaitWithin(scene.SessionTTL+scene.Soon, scene.Mentions(p, contested))
	s.Equal(stranger.MAC.String(), scene.Logged(p, contested)[0].Get("mac"))
	s.Pass(scene.Calm)
	s.Running(p)
	s.Holds(s.Addresses.NotOn(h2))
	s.NotContains(lab.HostsOf(s.Wire.Owned(s.VIP)), h2.Name)
	leave()
	s.AwaitWithin(scene.BackOff+scene.Soon, s.OwnedBy(h2))
}
