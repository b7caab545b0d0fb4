package takeover

import (
	"bytes"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// lifetimeOver is longer than the kernel keeps the address of an announcer that was killed.
const lifetimeOver = 10 * time.Second

// announce starts an announcer of the scene's address on a host.
func announce(s *scene.Scene, h *lab.Host, flags ...string) *lab.Process {
	s.T.Helper()
	args := append([]string{s.ConsulVIP, "announce", "-ip=" + s.VIP.String(), "-log-json"}, flags...)
	return s.Launch(h, "consul-vip announce", lab.Command{Args: args})
}

// announcing starts an announcer and waits until it serves the address.
func announcing(s *scene.Scene, h *lab.Host, flags ...string) *lab.Process {
	s.T.Helper()
	p := announce(s, h, flags...)
	s.Await(scene.Logs(p, "announcing the address", 1))
	s.Await(s.AnsweredBy(h))
	return p
}

// TestAnnounce runs the life of an announcer: stopped by either signal, or killed, it
// leaves nothing behind.
func TestAnnounce(t *testing.T) {
	t.Parallel()
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLab(t), f)
			h1 := s.Servers[0]
			for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
				p := announcing(s, h1)
				s.RestartClient()
				s.Await(s.AnsweredBy(h1))
				s.Signal(p, signal)
				s.Exits(p, 0, scene.Soon)
				s.Holds(s.Addresses.NotOn(h1))
			}
			p := announcing(s, h1)
			s.Signal(p, syscall.SIGKILL)
			s.AwaitWithin(lifetimeOver, s.Addresses.NotOn(h1))
		})
	}
}

// TestSecondAnnouncer starts a second one by mistake, also again and again, as a scheduler
// does. The first one is not disturbed.
func TestSecondAnnouncer(t *testing.T) {
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLab(t), f)
			h1, h2 := s.Servers[0], s.Servers[1]
			p := announcing(s, h1)
			s.RestartClient()
			s.Await(s.AnsweredBy(h1))
			for range 5 {
				s.Exits(announce(s, h2), 5, scene.Soon)
			}
			s.Exits(announce(s, h2, "-watch=quit"), 0, scene.Soon)
			s.Running(p)
			s.Holds(s.Addresses.AllOn(h1, s.VIP))
			s.Await(s.AnsweredBy(h1))
			s.Zero(len(scene.Logged(p, "another station claims the address, announcing it again: the higher MAC has to give up")))
			s.Equal([]string{h1.Name}, s.Pinger.Report().Hosts(), "who has answered")

			waits := announce(s, h2, "-wait=1m")
			s.Await(scene.Logs(waits, "asking whether another station has the address", 1))
			s.Signal(p, syscall.SIGTERM)
			s.Exits(p, 0, scene.Soon)
			s.Await(s.AnsweredBy(h2))
			s.Signal(waits, syscall.SIGTERM)
			s.Exits(waits, 0, scene.Soon)
		})
	}
}

// byMAC returns two hosts in the order of their MACs.
func byMAC(s *scene.Scene) (low, high *lab.Host) {
	low, high = s.Servers[0], s.Servers[1]
	if bytes.Compare(low.MAC, high.MAC) > 0 {
		return high, low
	}
	return low, high
}

// TestTwoAnnouncersThatMeet starts two that do not hear each other. When they do, the one
// with the higher MAC gives up, and the other one stays.
func TestTwoAnnouncersThatMeet(t *testing.T) {
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLab(t), f)
			s.Excused = func(lab.Double) bool { return true }
			low, high := byMAC(s)
			hear := []func(){isolate(s, low), isolate(s, high)}
			stays, leaves := announce(s, low), announce(s, high)
			s.Await(scene.Logs(stays, "announcing the address", 1))
			s.Await(scene.Logs(leaves, "announcing the address", 1))
			for _, h := range hear {
				h()
			}
			s.Exits(leaves, 5, scene.Soon)
			s.Holds(s.Addresses.NotOn(high))
			s.Await(s.AnsweredBy(low))
			s.Running(stays)
			s.Exits(announce(s, high), 5, scene.Soon)
			s.Running(stays)
		})
	}
}

// isolate keeps a host from hearing ARP and neighbor discovery on the segment.
func isolate(s *scene.Scene, h *lab.Host) (hear func()) {
	s.T.Helper()
	return s.Faults.Withhold(h, "ether type arp drop; icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } drop")
}

// TestAnnouncerIsClaimed has a stranger claim the address of an announcer.
func TestAnnouncerIsClaimed(t *testing.T) {
	t.Parallel()
	lower := net.HardwareAddr{2, 0, 0, 0, 0, 0}
	for _, f := range scene.Families {
		for watch, code := range map[string]int{"fail": 5, "quit": 0, "log": -1, "no": -1} {
			t.Run(f.Name+" "+watch, func(t *testing.T) {
				s := scene.NewOfFamily(t, scene.SharedLab(t), f)
				h1 := s.Servers[0]
				p := announcing(s, h1, "-watch="+watch)
				for _, claim := range f.Claims {
					s.NoError(s.Observer.Send("eth0", claim(lower, s.VIP)))
				}
				if code >= 0 {
					s.Exits(p, code, scene.Soon)
					s.Holds(s.Addresses.NotOn(h1))
					return
				}
				if watch == "log" {
					s.Await(scene.Outputs(p, lower.String()))
				}
				s.Running(p)
				s.Holds(s.Addresses.AllOn(h1))
			})
		}
	}
}

// TestAnnounceUnmanaged replaces arping: an administrator has moved the address.
func TestAnnounceUnmanaged(t *testing.T) {
	t.Parallel()
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLab(t), f)
			h1, h2 := s.Servers[0], s.Servers[1]
			whole := netip.PrefixFrom(s.VIP, s.VIP.BitLen())
			s.NoError(h1.AddAddress("eth0", whole))
			s.RestartClient()
			s.Await(s.AnsweredBy(h1))
			s.NoError(h1.RemoveAddress("eth0", whole))
			s.NoError(h2.AddAddress("eth0", whole))
			s.Exits(announce(s, h2, "-unmanaged-ip", "-count=4", "-interval=1s"), 0, scene.Soon)
			s.Await(s.AnsweredBy(h2))
			mac, err := s.Client.Neighbour(s.VIP)
			s.NoError(err)
			s.Equal(h2.MAC.String(), mac.String(), "the client's neighbour entry")
			s.NoError(h2.RemoveAddress("eth0", whole))
		})
	}
}

// TestAnnounceExistingAddress has an administrator bind the address before.
func TestAnnounceExistingAddress(t *testing.T) {
	s := scene.New(t)
	h1 := s.Servers[0]
	whole := netip.PrefixFrom(s.VIP, 24)
	s.NoError(h1.AddAddress("eth0", whole))
	s.Exits(announce(s, h1, "-die-if-ip-exists"), 1, scene.Soon)
	s.Holds(s.Addresses.AllOn(h1))

	p := announcing(s, h1)
	s.Exits(announce(s, h1), 1, scene.Soon) // already running
	s.Signal(p, syscall.SIGTERM)
	s.Exits(p, 0, scene.Soon)
	s.Holds(s.Addresses.AllOn(h1))

	p = announcing(s, h1, "-remove-pre-existing-ip")
	s.Signal(p, syscall.SIGTERM)
	s.Exits(p, 0, scene.Soon)
	s.Holds(s.Addresses.NotOn(h1))
}

// TestAnnounceBesideAnAgent announces the address of an instance on the same host. The
// instance goes on as if nothing had been.
func TestAnnounceBesideAnAgent(t *testing.T) {
	s := scene.New(t)
	owner := s.StartAll(scene.Config{})[0]
	p := announcing(s, owner.Host)
	s.Signal(p, syscall.SIGTERM)
	s.Exits(p, 0, scene.Soon)
	s.Running(owner)
	s.Owns(owner.Host)
	s.Exits(announce(s, s.Servers[1]), 5, scene.Soon)
	s.Owns(owner.Host)
	s.Empty(scene.Logged(owner, "address conflict"))
}

// TestAnnouncerPaused freezes an announcer until the kernel has removed the address, and
// another one has it. It gives up when it goes on. If it was frozen just before a frame, that frame
// still leaves. So the other announcer gets the lower MAC, and does not yield to it.
func TestAnnouncerPaused(t *testing.T) {
	t.Parallel()
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLab(t), f)
			low, high := byMAC(s)
			p := announcing(s, high, "-interval=100ms", "-jitter=0") // so that a frame is always due
			s.Faults.Freeze(p)
			s.AwaitWithin(lifetimeOver, s.Addresses.NotOn(high))
			second := announcing(s, low)
			s.Signal(p, syscall.SIGCONT)
			s.Exits(p, 5, scene.Soon)
			s.Running(second)
			s.Await(s.AnsweredBy(low))
		})
	}
}
