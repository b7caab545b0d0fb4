package netif

import (
	"bytes"
	"cmp"
	"net"
	"net/netip"
	"slices"
)

// Identity holds this host's MACs, addresses and gateways on one link. Its lists are sorted,
// so the same state gives equal values.
type Identity struct {
	// MACs are the hardware addresses from which this host may send or answer on the link. The link's own MAC comes first. The
	// others are the current and burnt-in MACs of the links below it, of the members of a bond, and of all other links that
	// have an IP address of their own. Those other links count because Linux answers an ARP request on every link that receives
	// it, not only on the link that has the address (ip-sysctl, arp_ignore).
	MACs []net.HardwareAddr
	// Addrs are the addresses of the link that this package did not bind, not masked:
	// first the primary ones of a subnet, then the secondary ones, then those without a
	// subnet (/32, /128, or with a peer). Link-local ones and temporary ones (RFC 8981) are
	// left out.
	Addrs []netip.Prefix
	// LinkLocal is the IPv6 link-local address of the link. It is the zero Addr if there is
	// none, or its duplicate address detection has not ended.
	LinkLocal netip.Addr
	// Gateway and Gateway6 are the next hops of the IPv4 and the IPv6 default route through this link, or the zero Addr if
	// there is no such route. Among several routes, the main table comes before all others, and then the lowest metric wins.
	Gateway, Gateway6 netip.Addr
}

// Source returns the source address for a probe of addr, or the zero Addr if there is none. For IPv4 it is the host's address
// with the longest subnet that contains addr, or else the first IPv4 address in Addrs. For IPv6 it is the link-local address.
func (i Identity) Source(addr netip.Addr) netip.Addr {
	if addr.Is6() {
		return i.LinkLocal
	}
	var best, first netip.Prefix
	for _, p := range i.Addrs {
		switch {
		case !p.Addr().Is4():
			continue
		case !first.IsValid():
			first = p
		}
		if p.Contains(addr) && (!best.IsValid() || p.Bits() > best.Bits()) {
			best = p
		}
	}
	if !best.IsValid() {
		best = first
	}
	return best.Addr()
}

// Equal reports whether two identities are the same.
func (i Identity) Equal(o Identity) bool {
	sameMAC := func(a, b net.HardwareAddr) bool { return bytes.Equal(a, b) }
	return i.LinkLocal == o.LinkLocal && i.Gateway == o.Gateway && i.Gateway6 == o.Gateway6 && slices.Equal(i.Addrs, o.Addrs) && slices.EqualFunc(i.MACs, o.MACs, sameMAC)
}

// hardwareAddrs returns [Identity.MACs] for the link l. own are the host's own addresses on all links.
func hardwareAddrs(links []link, own []address, l link) []net.HardwareAddr {
	same := stackOf(links, l)
	var rest []net.HardwareAddr
	for _, o := range links {
		addressed := slices.ContainsFunc(own, func(a address) bool { return a.index == o.index })
		if same[o.index] || addressed {
			rest = append(rest, o.mac, o.permanent)
		}
	}
	rest = slices.DeleteFunc(rest, func(m net.HardwareAddr) bool { return !isHostMAC(m) || bytes.Equal(m, l.mac) })
	slices.SortFunc(rest, func(a, b net.HardwareAddr) int { return bytes.Compare(a, b) })
	rest = slices.CompactFunc(rest, func(a, b net.HardwareAddr) bool { return bytes.Equal(a, b) })
	if !isHostMAC(l.mac) {
		return rest
	}
	return slices.Insert(rest, 0, l.mac)
}

// stackOf returns the indexes of the links that carry l's frames: l itself, the links below
// it, and the members of all bonds among these. It omits the ports of a bridge, which lead
// to other stations.
func stackOf(links []link, l link) map[int]bool {
	byIndex := make(map[int]link, len(links))
	for _, o := range links {
		byIndex[o.index] = o
	}
	in := make(map[int]bool)
	for !in[l.index] {
		in[l.index] = true
		l = byIndex[l.lower] // below the lowest link comes the zero link, which ends the loop
	}
	delete(in, 0)
	for _, o := range links {
		if o.bonded && in[o.master] {
			in[o.index] = true
		}
	}
	return in
}

// isHostMAC reports whether m identifies one host. It must have six bytes, and be neither
// zero, nor multicast, nor a VRRP MAC, which moves from host to host.
func isHostMAC(m net.HardwareAddr) bool {
	const group = 1
	return len(m) == 6 && !slices.Equal(m, make(net.HardwareAddr, 6)) && m[0]&group == 0 && !IsVRRPMAC(m)
}

// IsVRRPMAC reports whether a MAC is that of a virtual router, which moves from host to host (RFC 9568, section 7.3).
func IsVRRPMAC(mac net.HardwareAddr) bool {
	return bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 1}) || bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 2})
}

// ownAddrs returns [Identity.Addrs] for a link. own are the host's own addresses on all links.
func ownAddrs(own []address, ifindex int) []netip.Prefix {
	own = slices.Clone(own)
	own = slices.DeleteFunc(own, func(a address) bool {
		return a.index != ifindex || a.tentative || a.prefix.Addr().Is6() && a.secondary
	})
	slices.SortFunc(own, func(a, b address) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), a.prefix.Compare(b.prefix))
	})
	var prefixes []netip.Prefix
	for _, a := range own {
		if a.rank() == withoutSubnet {
			a.prefix = netip.PrefixFrom(a.prefix.Addr(), a.prefix.Addr().BitLen())
		}
		prefixes = append(prefixes, a.prefix)
	}
	return prefixes
}

// linkLocal returns the lowest usable IPv6 link-local address of a link.
func linkLocal(addresses []address, ifindex int) (lowest netip.Addr) {
	for _, a := range addresses {
		addr := a.prefix.Addr()
		if a.index == ifindex && !a.floating() && !a.tentative && perLink(addr) && (!lowest.IsValid() || addr.Less(lowest)) {
			lowest = addr
		}
	}
	return lowest
}
