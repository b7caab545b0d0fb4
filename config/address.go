package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// ParseAddress parses a floating address as a vip block names it: an IPv4 or IPv6 unicast
// address, with or without a prefix length or netmask. The error says what is wrong in a sentence.
// It accepts a link-local address, for which the caller must require an interface.
func ParseAddress(s string) (netip.Prefix, error) {
	prefix, complaint := address(s)
	if complaint != "" {
		return netip.Prefix{}, errors.New(complaint)
	}
	return prefix, nil
}

// address accepts an IPv4 or IPv6 unicast address with or without a prefix length.
func address(s string) (netip.Prefix, string) {
	s = strings.TrimSpace(s)
	if strings.ContainsAny(s, " \t,;") {
		return netip.Prefix{}, fmt.Sprintf("%q is not an IP address. Write one address for each vip block, with commas between them in %s, "+
			"and a netmask as in 10.77.0.100/24.", s, VIPsVariable)
	}
	if host, zone, zoned := strings.Cut(s, "%"); zoned && strings.Contains(host, ":") {
		name, _, _ := strings.Cut(zone, "/")
		return netip.Prefix{}, fmt.Sprintf("%q has a zone, which is valid only on one host. Remove the zone and set interface = %q.", s, name)
	}
	withLength, complaint := withoutNetmask(s)
	if complaint != "" {
		return netip.Prefix{}, complaint
	}
	prefix, err := netip.ParsePrefix(withLength)
	if !strings.Contains(s, "/") {
		var addr netip.Addr
		addr, err = netip.ParseAddr(s)
		prefix = netip.PrefixFrom(addr, addr.BitLen())
	}
	if err != nil {
		return netip.Prefix{}, cmp.Or(leadingZero(s),
			fmt.Sprintf("%q is not an IP address. Use a value such as 10.77.0.100, fd77::100 or, with a prefix length, 10.77.0.100/24.", s))
	}
	if complaint := unusable(prefix); complaint != "" {
		return netip.Prefix{}, fmt.Sprintf("%q %s", s, complaint)
	}
	return prefix, ""
}

// leadingZero is the complaint about an IPv4 address with a leading zero, or "" if s has none.
func leadingZero(s string) string {
	meant, zeros := setting.WithoutZeros(s)
	if !zeros {
		return ""
	}
	return fmt.Sprintf("%q has a leading zero, which some programs read as octal. Did you mean %q?", s, meant)
}

// withoutNetmask replaces the netmask of an IPv4 address by the prefix length.
func withoutNetmask(s string) (string, string) {
	host, rest, _ := strings.Cut(s, "/")
	mask, err := netip.ParseAddr(rest)
	if err != nil || !mask.Is4() || strings.Contains(host, ":") {
		return s, ""
	}
	ones, bits := net.IPMask(mask.AsSlice()).Size()
	if bits == 0 {
		return "", fmt.Sprintf("%s is not a netmask. Write a prefix length, such as /24 for 255.255.255.0.", mask)
	}
	return fmt.Sprintf("%s/%d", host, ones), ""
}

// unusable explains why p cannot be a floating address. It returns "" if p can.
func unusable(p netip.Prefix) string {
	addr := p.Addr()
	switch {
	case addr.Is4In6():
		return fmt.Sprintf("is an IPv4 address in IPv6 notation. Did you mean %q?", addr.Unmap())
	case addr.IsLoopback():
		return "is a loopback address, which no other host can reach."
	case addr.IsMulticast():
		return "is a multicast address, not a host address."
	case addr.Is6():
		return unusable6(p)
	case addr.As4()[0] == 0: // RFC 1122, section 3.2.1.3
		return "is in the reserved range 0.0.0.0/8, not a host address."
	case addr.As4() == [4]byte{255, 255, 255, 255}:
		return "is the broadcast address."
	case p.Bits() < 8:
		return fmt.Sprintf("has the prefix length %d, but the minimum is 8. Omit it to use /32.", p.Bits())
	}
	return reserved(p)
}

// unusable6 is the part of unusable that applies only to IPv6.
func unusable6(p netip.Prefix) string {
	switch addr := p.Addr(); {
	case addr.IsUnspecified():
		return "is the unspecified address, not a host address."
	case p.Bits() < 16:
		return fmt.Sprintf("has the prefix length %d, but the minimum is 16. Omit it to use /128.", p.Bits())
	case p.Bits() < 127 && addr == p.Masked().Addr(): // RFC 4291, section 2.6.1; RFC 6164
		return fmt.Sprintf("is the subnet-router anycast address of %s, not a host address.", p.Masked())
	}
	return ""
}

// reserved explains which reserved address of its subnet p is. It returns "" for a host
// address. A /31 has only host addresses (RFC 3021).
func reserved(p netip.Prefix) string {
	if p.Bits() > 30 {
		return ""
	}
	network := p.Masked()
	broadcast := network.Addr().As4()
	for bit := p.Bits(); bit < 32; bit++ {
		broadcast[bit/8] |= 0x80 >> (bit % 8)
	}
	switch p.Addr() {
	case network.Addr():
		return fmt.Sprintf("is the network address of %s, not a host address.", network)
	case netip.AddrFrom4(broadcast):
		return fmt.Sprintf("is the broadcast address of %s.", network)
	}
	return ""
}
