package netif

import (
	"net/netip"
	"slices"
)

// BoundAs returns the prefix with which [Host.Bind] binds p to an interface whose own addresses are own. An IPv6 address in the
// same subnet as one of them becomes a /128, unless it is link-local. Such an address needs no route, and its prefix length
// would do harm: dnsmasq advertises a subnet with the lifetimes of an address in that subnet, and our lifetimes are only
// seconds.
func BoundAs(p netip.Prefix, own []netip.Prefix) netip.Prefix {
	if sharesRoute(p, own) && !perLink(p.Addr()) {
		return netip.PrefixFrom(p.Addr(), p.Addr().BitLen())
	}
	return p
}

// addsRoute reports whether binding p makes the kernel add a subnet route that expires with the address. Only IPv6 routes
// expire in this way. An IPv4 route stays as long as any address needs it.
func addsRoute(p netip.Prefix) bool { return p.Addr().Is6() && !p.IsSingleIP() }

// sharesRoute reports whether p would share its subnet's IPv6 route with one of the interface's own addresses. A shared route
// has only one lifetime. If the host's own address has a lifetime too, as with SLAAC, the kernel would remove the route when
// the floating address expires.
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
