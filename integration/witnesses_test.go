package integration

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// TestTwoRouters has a group on two segments and no third host. The inner segment has no gateway, so only the named
// witness lets the host check move its address before Consul notices.
func TestTwoRouters(t *testing.T) { tries(t, twoRouters) }

func twoRouters(t *testing.T) {
	outer, inner, witness := ipv4.addr(int(addresses.Add(1))), addr(10, 98, 0, 100), netip.PrefixFrom(addr(10, 98, 0, 250), 24)
	s := newSceneWith(t, sharedLabOf(t, lab.Clients), everyAddress, outer, inner)
	s.addInterface()
	s.NoError(s.Client.AddAddress("eth0", witness))
	t.Cleanup(func() { s.NoError(s.Client.RemoveAddress("eth0", witness)) })

	hcl := s.head(config{}) + fmt.Sprintf("host_check { witnesses = [%q] }\n", witness.Addr()) + groupBlock("router", "", s.vips...)
	for _, h := range s.Servers[:2] {
		s.startFrom(h, s.configure(h, hcl))
		s.await(s.allContend(h))
	}
	old := s.together(nil, s.vips...)
	s.ownerHeard()
	died := time.Now()
	next := s.groupMoves("the owner's death", old, func() {
		s.NoError(old.Unplug("eth1"))
		s.dies(old)
	})
	s.Empty(logged(s.instanceOn(next), "host check without effect"))
	const beforeConsul = 2 * time.Second
	for _, e := range logged(s.instanceOn(next), "state changed") {
		if e.Get("state") == "active" && e.Time().Sub(died) > beforeConsul {
			s.missed(e.Get("vip")+" to move before Consul notices", died, died.Add(beforeConsul))
		}
	}
}
