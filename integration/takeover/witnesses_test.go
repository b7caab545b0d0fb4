package takeover

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestTwoRouters has a group on two segments and no third host. The inner segment has no gateway, so only the named
// witness lets the host check move its address before Consul notices.
func TestTwoRouters(t *testing.T) { scene.Tries(t, twoRouters) }

func twoRouters(t *testing.T) {
	outer, inner, witness := scene.IPv4.Next(), scene.Addr(10, 98, 0, 100), netip.PrefixFrom(scene.Addr(10, 98, 0, 250), 24)
	s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), scene.EveryAddress, outer, inner)
	addInterface(s)
	s.NoError(s.Client.AddAddress("eth0", witness))
	t.Cleanup(func() { s.NoError(s.Client.RemoveAddress("eth0", witness)) })

	hcl := s.Head(scene.Config{}) + fmt.Sprintf("host_check { witnesses = [%q] }\n", witness.Addr()) + scene.GroupBlock("router", "", s.VIPs...)
	for _, h := range s.Servers[:2] {
		s.StartFrom(h, s.Configure(h, hcl))
		s.Await(s.Store.AllContend(h))
	}
	old := together(s, nil, s.VIPs...)
	s.OwnerHeard()
	died := time.Now()
	next := groupMoves(s, "the owner's death", old, func() {
		s.NoError(old.Unplug("eth1"))
		s.Faults.Dies(old)
	})
	s.Empty(scene.Logged(s.InstanceOn(next), "host check without effect"))
	const beforeConsul = 2 * time.Second
	for _, e := range scene.Logged(s.InstanceOn(next), "state changed") {
		if e.Get("state") == "active" && e.Time().Sub(died) > beforeConsul {
			s.Missed(e.Get("vip")+" to move before Consul notices", died, died.Add(beforeConsul))
		}
	}
}
