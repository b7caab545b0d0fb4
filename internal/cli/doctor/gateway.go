package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// gateways finds the links on which other members have a gateway, and this host has none. Its answers to other subnets then
// leave by another link or not at all. No member notices that, because all are on the segment.
func gateways(f *Facts) (findings []Finding) {
	for _, l := range f.Links {
		for _, family := range []announcer.Family{announcer.IPv4, announcer.IPv6} {
			routed := l.floating(func(addr netip.Addr) bool { return announcer.FamilyOf(addr) == family && !addr.IsLinkLocalUnicast() })
			if len(routed) == 0 || ofFamily(family, l.Identity.Gateway, l.Identity.Gateway6).IsValid() {
				continue
			}
			if gateway, nodes := f.gatewayOfOthers(l, family); len(nodes) > 0 {
				findings = append(findings, Finding{
					Status: Warning, Found: fmt.Sprintf("%s has no %s default gateway here, but has one on %s", l.Name, family, list(nodes)),
					Cost: fmt.Sprintf("clients of other subnets may get no answer while this host has %s", list(routed)),
					Fix:  fmt.Sprintf("add a default route via %s on %s; beside another default route, give it a routing table of its own", gateway, l.Name),
				})
			}
		}
	}
	return orOK(findings, "this host lacks no gateway that other members have")
}

// gatewayOfOthers returns the other members that have a gateway on the segment of a link, and one of those gateways. It leaves
// out a gateway that this host cannot use, because it may be that router itself.
func (f *Facts) gatewayOfOthers(l hostLink, family announcer.Family) (gateway netip.Addr, nodes []string) {
	floating := f.floatingSet()
	for _, node := range f.others() {
		links := f.Keys.Members[node].Links
		i := slices.IndexFunc(links, func(there kv.DescribedLink) bool { return peer.SharesSegment(there, l.Identity.Addrs) })
		if i < 0 || f.mayRouteByHook(node, l) {
			continue
		}
		theirs := ofFamily(family, links[i].Gateway, links[i].Gateway6)
		if theirs.IsValid() && !floating[theirs] && theirs != l.Identity.LinkLocal && !slices.Contains(f.Addrs, theirs) {
			gateway = theirs
			nodes = append(nodes, node)
		}
	}
	return gateway, nodes
}

// mayRouteByHook reports whether a hook may have given a member its gateway, along with an address of the link. This host would
// then get the same route with that address.
func (f *Facts) mayRouteByHook(node string, l hostLink) bool {
	owns := func(v config.VIP) bool { return f.Keys.ServedBy(v.Addr().String()) == node }
	onArrival := func(h config.Hook) bool { return slices.Contains(h.On, config.HookAcquired) }
	return slices.ContainsFunc(l.VIPs, owns) && slices.ContainsFunc(f.Config.Hooks, onArrival)
}

// ofFamily returns the one of two addresses that belongs to a family.
func ofFamily(family announcer.Family, v4, v6 netip.Addr) netip.Addr {
	if family == announcer.IPv6 {
		return v6
	}
	return v4
}
