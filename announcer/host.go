package announcer

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// Family is the family of the addresses of a [Wire].
type Family int

// The families. Their hosts ask for addresses by ARP and by neighbor discovery.
const (
	IPv4 Family = iota
	IPv6
)

// String returns the name of the family, such as "IPv4".
func (f Family) String() string {
	switch f {
	case IPv4:
		return "IPv4"
	case IPv6:
		return "IPv6"
	}
	return fmt.Sprintf("family %d", int(f))
}

// FamilyOf returns the family of an address. An IPv4 address may be in IPv6 notation.
func FamilyOf(addr netip.Addr) Family {
	if addr.Unmap().Is4() {
		return IPv4
	}
	return IPv6
}

// has reports whether addr is an address of the family.
func (f Family) has(addr netip.Addr) bool { return addr.IsValid() && FamilyOf(addr) == f }

// unmap returns addr without an IPv4-in-IPv6 mapping, or ErrUnsupportedFamily.
func (f Family) unmap(addr netip.Addr) (netip.Addr, error) {
	addr = addr.Unmap()
	if !f.has(addr) {
		return addr, fmt.Errorf("%s: %w", addr, ErrUnsupportedFamily)
	}
	return addr, nil
}

func (f Family) protocol() *frame.Protocol {
	if f == IPv6 {
		return &frame.NDP
	}
	return &frame.ARP
}

// A Host is a machine of the segment. Addr is an address of its own there, never a floating one.
type Host struct {
	Addr netip.Addr         // the zero Addr: not known
	MACs []net.HardwareAddr // of its interfaces, the first is the one to ask; empty: not known
}

// Has reports whether mac is one of the host's.
func (h Host) Has(mac net.HardwareAddr) bool {
	return slices.ContainsFunc(h.MACs, func(m net.HardwareAddr) bool { return bytes.Equal(m, mac) })
}

// IsStation reports whether mac can belong to a single station: it is neither zero nor a group address. A claim for
// any other MAC comes from a broken station and must not be believed (RFC 1812, section 3.3.2).
func IsStation(mac net.HardwareAddr) bool { return frame.IsStation(mac) }

// mac48 is a MAC as the key of a map.
type mac48 [frame.MACLen]byte
