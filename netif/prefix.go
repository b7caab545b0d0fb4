package netif

import (
	"net/netip"
	"slices"
)

// BoundAs returns the prefix with which [Host.Bind] binds p to an interface that has these addresses of its own. An IPv6 address
// in one of their subnets becomes a /128, unless it is link-local. It needs no route there, and its prefix length would do harm:
// dnsmasq advertises a subnet with the lifetimes of an address that has it, and ours last for seconds.
func BoundAs(p netip.Prefix, own []netip.Prefix) netip.Prefix {
	if sharesRoute(p, own) && !perLink(p.Addr()) {
		return netip.PrefixFrom(p.Addr(), p.Addr().BitLen())
	}
	return p
}

// addsRoute reports whether the kernel adds a subnet route that expires with the address. That
// applies to IPv6 only: an IPv4 route stays as long as any address needs it.
func addsRoute(p netip.Prefix) bool { return p.Addr().Is6() && !p.IsSingleIP() }

// sharesRoute reports whether one of an interface's own addresses has the subnet of p. The two would share the route of the
// subnet, and its lifetime: if the host's own address has one too, as with SLAAC, the kernel would remove the route when ours ends.
func sharesRoute(p netip.Prefix, own []netip.Prefix) bool {
	return addsRoute(p) && slices.ContainsFunc(own, func(o netip.Prefix) bool { return o.Masked() == p.Masked() })
}

// ownSubnets returns the subnets of the addresses that this package did not bind, by the index of their interface.
func ownSubnets(listed []address) map[int][]netip.Prefix {
	subnets := map[int][]netip.Prefix{}
	for _, a := range listed {
		if !a.floating() {
			subnets[a.index] = append(subnets[a.index], a.subnet)
		}
	}
	return subnets
}
