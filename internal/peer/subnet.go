package peer

import (
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// AnyHasInterface reports whether some member has the interface for an address. name is the configured interface, or empty.
//
// That a member contends for the address is not enough: during an update it may still run with the interface that the
// new configuration misspells.
func AnyHasInterface(s *kv.State, addr netip.Addr, name string) bool {
	for node, m := range s.Members {
		_, contends := m.VIPs[addr.String()]
		for _, l := range s.Members[node].Links {
			if hasSubnet(l, addr) || contends && (l.Interface == name || name == "" && hasOnlyRoutes(l, addr)) {
				return true
			}
		}
	}
	return false
}

// OtherLinks returns the links of all members but node; s may be nil. A member that has lost its session counts
// while its key exists, because it may serve through an outage of Consul.
func OtherLinks(s *kv.State, node string) (links []kv.DescribedLink) {
	if s == nil {
		return nil
	}
	add := func(other string) { links = append(links, lastDescriptionOf(s, other).Links...) }
	for other := range s.Members {
		if other != node {
			add(other)
		}
	}
	for other, f := range s.Former {
		if other != node && f.Index != 0 {
			add(other)
		}
	}
	return links
}

// Remote reports whether addr is in a subnet of others, in which this host has none of its own addresses. A /32 or /128
// there is enough, as DHCPv6 assigns it. addr itself, which another program may have bound, shows no subnet.
func Remote(addr netip.Addr, own []netip.Prefix, others []kv.DescribedLink) bool {
	lacked := func(subnet netip.Prefix) bool {
		return subnet.Contains(addr) && subnet.Addr() != addr &&
			!slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.IsSingleIP() && subnet.Contains(p.Addr()) || p.Contains(addr) })
	}
	return slices.ContainsFunc(others, func(l kv.DescribedLink) bool { return slices.ContainsFunc(l.Addrs, lacked) })
}

// NeighborHasSubnet reports whether addr is in a subnet of one of the others that shares a segment with the link whose addresses
// are here. The address then belongs on that segment, as in a routed block of which only one host has a fixed address.
func NeighborHasSubnet(addr netip.Addr, here []netip.Prefix, others []kv.DescribedLink) bool {
	return slices.ContainsFunc(others, func(l kv.DescribedLink) bool {
		return hasSubnet(l, addr) && SharesSegment(l, here)
	})
}

// SharesSegment reports whether a member's link is on the segment of the link whose addresses are here.
func SharesSegment(l kv.DescribedLink, here []netip.Prefix) bool {
	return slices.ContainsFunc(here, func(own netip.Prefix) bool { return neighbors(l, own) })
}

// neighbors reports whether the link and a host's own address are on one segment. Subnets of different segments may nest, so each
// must contain the other's address. The link-local subnet is on every segment.
func neighbors(l kv.DescribedLink, own netip.Prefix) bool {
	return !own.Addr().IsLinkLocalUnicast() && slices.ContainsFunc(l.Addrs, func(there netip.Prefix) bool {
		return there.Addr() != own.Addr() && there.Contains(own.Addr()) && own.Contains(there.Addr())
	})
}

// hasSubnet reports whether an address is in one of the link's subnets.
func hasSubnet(l kv.DescribedLink, addr netip.Addr) bool {
	return slices.ContainsFunc(l.Addrs, func(own netip.Prefix) bool { return own.Contains(addr) })
}

// hasOnlyRoutes reports whether the link has only a /32 or /128 in an address's family. Its subnet is then a route,
// which no member publishes.
func hasOnlyRoutes(l kv.DescribedLink, addr netip.Addr) bool {
	first := slices.IndexFunc(l.Addrs, func(own netip.Prefix) bool { return own.Addr().Is4() == addr.Is4() })
	return first >= 0 && l.Addrs[first].IsSingleIP() // those with a subnet come first
}
