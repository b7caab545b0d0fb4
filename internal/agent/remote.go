package agent

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/consul-vip/consul-vip/internal/report/peer"
)

// markRemote tells addresses whether this host and its neighbors lack their subnet while another member has it. That happens
// only with a configured interface, whose name may stand for another segment on each host.
func (a *agent) markRemote(slots map[netip.Addr]*slot) {
	var own []netip.Prefix
	for _, l := range a.links.All() {
		here, _ := l.State()
		own = append(own, here.Identity.Addrs...)
	}
	keys, _ := a.member.State()
	others := sync.OnceValue(func() []peer.DescribedLink { return peer.OtherLinks(keys, a.member.Node()) })
	for addr, s := range slots {
		cfg := s.vip.Config()
		here, _ := s.vip.Link().State()
		addressed := slices.ContainsFunc(here.Identity.Addrs, func(p netip.Prefix) bool { return p.Addr().Is4() == addr.Is4() })
		// A link that is being reconfigured has no address for a moment, which must not move anything.
		if addressed || !s.onSegment {
			routes := addressed || addr.Is6() && here.Identity.Gateway6.IsValid() // or this host could answer no client
			s.onSegment = slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(addr) }) ||
				routes && peer.NeighborHasSubnet(addr, here.Identity.Addrs, others())
		}
		s.vip.SetRemote(cfg.Interface != "" && !cfg.Unbound && !s.onSegment && peer.Remote(addr, own, others()))
	}
}
