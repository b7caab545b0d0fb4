package agent

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/consul-vip/consul-vip/internal/report/peer"
)

// markRemote tells addresses whether this host lacks their subnet while another member has it. That happens only with a
// configured interface, whose name may stand for another segment on each host.
func (a *agent) markRemote(slots map[netip.Addr]*slot) {
	var own []netip.Prefix
	for _, l := range a.links.All() {
		here, _ := l.State()
		own = append(own, here.Identity.Addrs...)
	}
	keys, _ := a.member.State()
	others := sync.OnceValue(func() []netip.Prefix { return peer.OtherAddrs(keys, a.member.Node()) })
	for addr, s := range slots {
		cfg := s.vip.Config()
		// A link that is being reconfigured has no address for a moment, which must not move anything.
		here, _ := s.vip.Link().State()
		if slices.ContainsFunc(here.Identity.Addrs, func(p netip.Prefix) bool { return p.Addr().Is4() == addr.Is4() }) || !s.inSubnet {
			s.inSubnet = slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(addr) })
		}
		s.vip.SetRemote(cfg.Interface != "" && !cfg.Unbound && !s.inSubnet && peer.Remote(addr, own, others()))
	}
}
