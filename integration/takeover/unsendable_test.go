package takeover

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestFramesNotSent has the best placed host send no ARP frame although its carrier is
// up: its own egress filter drops them, and every send fails. When the owner crashes, the
// host may try for the address, but not again and again ahead of the one that can serve.
func TestFramesNotSent(t *testing.T) {
	s := scene.NewWithClients(t)
	with := func(priority int) scene.Config { return scene.Config{VIP: fmt.Sprintf("  priority = %d", priority)} }
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	owner := s.StartOn(with(100), h2)[0]
	best := s.StartStandby(h1, with(50))
	other := s.StartStandby(h3, with(150))
	sends := mute(s, h1)
	s.NoError(owner.Kill())
	began := time.Now()
	s.AwaitWithin(scene.DeadMan+scene.Soon, s.OwnedBy(h3))
	tries := acquisitions(best, s.VIP)
	t.Logf("%s owned it %v after the crash; %s had acquired the lock %d times", h3.Name, time.Since(began), h1.Name, tries)
	s.LessOrEqual(tries, 3, "times that %s acquired the lock", h1.Name)

	// Now it is eligible again, at the latest after its back-off.
	sends()
	s.AwaitWithin(2*scene.Soon, s.Store.MemberOn(h1))
	s.Stop(other)
	s.Await(s.OwnedBy(h1))
	s.Traffic.Seen(h2, h3, h1)
}

// mute drops the ARP frames that programs of a host send. Sending fails.
func mute(s *scene.Scene, h *lab.Host) (undo func()) {
	s.T.Helper()
	return s.Faults.FilterFrames(h, "type filter hook egress device \"eth0\" priority 0; ether type arp drop")
}

// acquisitions counts how often a process acquired the lock of an address.
func acquisitions(p *lab.Process, vip netip.Addr) (n int) {
	for _, e := range scene.Logged(p, "state changed") {
		if e.Get("vip") == vip.String() && e.Get("state") == "acquired" {
			n++
		}
	}
	return n
}
