package agent

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/report/peer"
)

// subnetGrace is how long a host may lack a subnet that it had, while another member has it. So nothing moves in a
// reconfiguration, or when all hosts lose their own addresses and get them back.
const subnetGrace = 3 * time.Second

// subnetWatch is what a host has known of an address's subnet.
type subnetWatch struct {
	owned   bool      // it has had an address of its own there
	reached bool      // it has been inside, also by a neighbor or a route
	lacks   bool      // it is outside now, and another member is not
	graceTo time.Time // zero unless reached
}

// note records whether the host is inside the subnet, or lacks it. It reports whether a grace begins.
func (w *subnetWatch) note(inside, lacks bool, now time.Time) (begins bool) {
	begins = w.reached && lacks && !w.lacks
	if begins {
		w.graceTo = now.Add(subnetGrace)
	}
	w.reached, w.lacks = w.reached || inside, lacks
	return begins
}

// markRemote tells addresses whether this host is outside their subnet while another member has it. That has two causes: the host
// has lost its own address there, or the configured interface stands for another segment. An interface that was found by a route
// is on the right segment.
func (a *agent) markRemote(slots map[netip.Addr]*slot) {
	var own []netip.Prefix
	for _, l := range a.links.All() {
		here, _ := l.State()
		own = append(own, here.Identity.Addrs...)
	}
	keys, _ := a.member.State()
	others := sync.OnceValue(func() []peer.DescribedLink { return peer.OtherLinks(keys, a.member.Node()) })
	now, graceBegins := time.Now(), false
	for addr, s := range slots {
		cfg, w := s.vip.Config(), &s.subnet
		here, _ := s.vip.Link().State()
		inside := slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(addr) })
		// A virtual IP that keepalived has bound is no own address. While this slot starts, others may not exist yet.
		w.owned = w.owned || a.slots[addr] == s &&
			slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(addr) && a.slots[p.Addr()] == nil })
		if !w.owned && !inside { // a neighbor does not make up for a lost address, whose routes may have gone with it
			addressed := slices.ContainsFunc(here.Identity.Addrs, func(p netip.Prefix) bool { return p.Addr().Is4() == addr.Is4() })
			routes := addressed || addr.Is6() && here.Identity.Gateway6.IsValid() // or this host could answer no client
			inside = cfg.Interface == "" || routes && peer.NeighborHasSubnet(addr, here.Identity.Addrs, others())
		}
		graceBegins = w.note(inside, !inside && !cfg.Unbound && peer.Remote(addr, own, others()), now) || graceBegins
		s.vip.SetRemote(w.lacks && !now.Before(w.graceTo))
	}
	if graceBegins {
		time.AfterFunc(subnetGrace, a.remoteDue.Set)
	}
}
