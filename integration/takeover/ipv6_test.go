package takeover

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestIPv6Only has machines without any IPv4 address, where Consul is reached by IPv6
// alone, also the host's own agent. The address moves, survives its process, and then its
// host.
func TestIPv6Only(t *testing.T) {
	w := lab.Clients.Cluster()
	w.IPv6Only = true
	s := scene.NewOfFamily(t, scene.OwnLab(t, w), scene.IPv6)
	procs := s.StartAll(scene.Config{})
	h1, h2 := procs[0].Host, procs[1].Host
	s.CLI.Succeed(procs[2].Host, "move", s.VIP.String(), "-to="+h2.Name)
	s.Await(s.OwnedBy(h2))
	s.NoError(procs[1].Kill())
	next := s.TakenOver(h2)
	s.Await(scene.Tells(s.InstanceOn(next), "station", "answer")) // it has proved that the other one let go

	s.StartStandby(h2, scene.Config{})
	s.Pass(scene.Calm)
	s.Faults.Dies(next)
	last := s.TakenOver(next)
	s.Await(noted(s, last, noteOf(next), true))
	s.Traffic.Seen(h1, h2, next, last)
}

// TestMulticastSnooping has a switch pass multicast frames only to the hosts that have
// asked for them (RFC 4541). A standby must hear what is said about an address that it
// does not have.
func TestMulticastSnooping(t *testing.T) {
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewOfFamily(t, scene.SharedLabOf(t, lab.Clients), scene.IPv6)
		s.NoError(s.Snoop(t.Context(), true))
		t.Cleanup(func() { s.NoError(s.Snoop(context.Background(), false)) })
		procs := s.StartAll(scene.Config{VIP: `on_conflict = "contend"`})
		s.Pass(2 * time.Second) // the switch knows the groups of all hosts

		handsOver(s, procs[1].Host)
		s.NoError(s.Observer.Send("eth0", lab.Advertisement(scene.StrangerMAC, s.VIP).Frame()))
		s.Await(scene.Tells(procs[1], "address conflict", scene.StrangerMAC.String()))
		next := s.TakenOver(nil)

		s.Pass(scene.Calm)
		s.Faults.Dies(next)
		last := s.TakenOver(next)
		s.Await(noted(s, last, noteOf(next), true))
	})
}

// handsOver moves the address, and requires that the successor hears by a frame that it may bind it.
func handsOver(s *scene.Scene, successor *lab.Host) {
	s.T.Helper()
	s.Store.Put(scene.PinKey(s.VIP), successor.Name)
	s.Await(s.OwnedBy(successor))
	s.Await(scene.InState(s.InstanceOn(successor), "active"))
	s.HandoversInTime()
	s.Holds(scene.Logs(s.InstanceOn(successor), "no station has the address", 0))
	s.Store.Remove(scene.PinKey(s.VIP))
}

// TestIPv6Disabled has the best placed host take no IPv6 address on the interface, and then
// the owner. Each says so and goes on, and another one serves the address.
func TestIPv6Disabled(t *testing.T) {
	s := scene.NewOfFamily(t, scene.SharedLabOf(t, lab.Clients), scene.IPv6)
	start := func(h *lab.Host, priority int) *lab.Process {
		return s.Start(h, scene.Config{VIP: fmt.Sprintf("interface = \"eth0\"\npriority = %d", priority)})
	}
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	disableIPv6(s, h1)
	first := start(h1, 50)
	s.Await(scene.Tells(first, "leaving the address to others")) // beside a host with the subnet it would not try
	second := start(h2, 100)
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h2))
	start(h3, 150)
	s.Await(s.Store.MemberOn(h3))
	disableIPv6(s, h2)
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h3))
	for _, p := range []*lab.Process{first, second} {
		s.Await(scene.Tells(p, "leaving the address to others", "IPv6 is disabled on the interface"))
		s.Running(p)
	}
}

// disableIPv6 makes a host's interface take no IPv6 address until the end of the test.
func disableIPv6(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	const disable = "net/ipv6/conf/eth0/disable_ipv6"
	s.NoError(h.SetSysctl(disable, "1"))
	s.T.Cleanup(func() {
		s.NoError(h.SetSysctl(disable, "0"))
		s.NoError(h.SetLink("eth0", true)) // restores its own address
	})
}
