package takeover

import (
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestCrash kills and freezes the owner. In both cases the kernel alone takes the
// address away, and the successor waits until it has.
func TestCrash(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(s *scene.Scene, p *lab.Process){
		"killed": func(s *scene.Scene, p *lab.Process) { s.NoError(p.Kill()) },
		"frozen": func(s *scene.Scene, p *lab.Process) { s.Faults.Freeze(p) },
	} {
		for _, f := range scene.Families {
			scene.RunTries(t, name+"/"+f.Name, func(t *testing.T) {
				s := scene.NewOfFamily(t, scene.SharedLab(t), f)
				p := s.StartAllOrRetry(scene.Config{})[0]
				h1 := p.Host
				events := s.Addresses.Monitor(h1)

				began := time.Now()
				harm(s, p)
				s.AwaitWithin(scene.DeadManAfterBind+scene.Slack, s.Addresses.NotOn(h1))
				t.Logf("the kernel took the address away after %v of at most %v", time.Since(began), scene.DeadManAfterBind+time.Second)
				s.LessOrEqual(scene.LongestLifetime(events, s.VIP), scene.DeadManAfterBind, "lifetime of the address")
				next := s.TakenOver(h1)
				s.Traffic.Seen(h1, next)
				s.Traffic.Announced(h1, next)

				if p.Running() { // frozen
					s.Signal(p, syscall.SIGCONT)
					s.Exits(p, 4, scene.Soon)
					s.Holds(s.Addresses.NotOn(h1))
					s.Traffic.Seen(h1, next)
					s.Traffic.Announced(h1, next)
				}
			})
		}
	}
}

// TestShortFreeze freezes the owner, but not for long enough to lose the address.
func TestShortFreeze(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	p := s.StartAll(scene.Config{})[0]
	ownership := s.Ownership(p)
	s.Faults.Freeze(p)
	s.Pass(1500 * time.Millisecond) // more than the program takes for a slow machine
	s.Signal(p, syscall.SIGCONT)
	s.Await(scene.Mentions(p, "the process was paused, verifying the lock"))
	s.Pass(scene.DeadMan)
	ownership.Unbroken()
	s.Traffic.Seen(p.Host)
}

// TestAddressRemoved removes the owner's address as a network manager might.
func TestAddressRemoved(t *testing.T) {
	scene.InFamilies(t, func(_ *testing.T, s *scene.Scene, _ scene.Family) {
		p := s.StartAll(scene.Config{})[0]
		s.NoError(p.Host.RemoveAddress("eth0", scene.PrefixOf(s.VIP)))
		s.Await(scene.Logs(p, "another program removed the address, bound it again", 1))
		s.Await(s.OwnedBy(p.Host))
		s.Running(p)
		s.Traffic.Seen(p.Host)
	})
}

// TestKilledOwnerStalls stalls the host of a killed owner just as its lock is freed, for less than the host check tolerates.
// Its kernel comes back with the address, so the successor must still be waiting.
func TestKilledOwnerStalls(t *testing.T) {
	for _, stall := range variants(500*time.Millisecond, 350*time.Millisecond) {
		scene.RunTries(t, stall.String(), func(t *testing.T) {
			s := scene.NewWithClients(t)
			procs := s.StartOn(scene.Config{}, s.Servers[:2]...)
			owner, next := procs[0].Host, procs[1].Host
			s.OwnerHeard()
			s.NoError(procs[0].Kill())
			began := time.Now()
			func() {
				s.NoError(owner.Stall())
				defer func() { s.NoError(owner.Resume()) }()
				s.Faults.DestroySession()
				s.Pass(stall)
			}()
			if back := time.Now(); back.Sub(began) >= lastQuestion {
				s.Excused = func(lab.Double) bool { return true } // the test fails, or is repeated
				s.Missed("the test to resume the host", began.Add(stall), back)
			}
			s.Holds(s.Addresses.NotOn(next))
			s.NoError(owner.RemoveAddress("eth0", scene.PrefixOf(s.VIP))) // as its kernel would after dead_man
			s.Await(s.OwnedBy(next))
		})
	}
}
