package netif

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// Listed is an entry of the list that [Host.Addresses] returns.
type Listed struct {
	Addr netip.Addr
	// Floating is set if a Host has bound the address.
	Floating bool
	// Permanent is set if the address has no lifetime, so no Host has bound it.
	Permanent bool
	// Active is set if the interface is up, and is not the loopback interface.
	Active bool
	// Index is the index of the interface that has the address.
	Index int
}

// Floating reports whether a Host has bound addr in the network namespace of the calling thread. It returns false if it cannot
// list the addresses. It is safe for concurrent use.
func Floating(addr netip.Addr) bool {
	h, err := Open(AgentTag, hclog.NewNullLogger())
	if err != nil {
		return false
	}
	defer h.Close()
	found, _ := h.bindingsOf(addr)
	return slices.ContainsFunc(found, address.floating)
}

// address is one address of the host, as the kernel lists it.
type address struct {
	index     int           // of the interface
	prefix    netip.Prefix  // the local address, not masked
	subnet    netip.Prefix  // masked; for a point-to-point address it is the peer's subnet
	tag       Tag           // 0 if the address has no tag
	lifetime  time.Duration // how long the address stays at least
	permanent bool          // the address has no lifetime, so this package did not bind it
	secondary bool          // another IPv4 address of the subnet is primary, or the IPv6 address is temporary (RFC 8981)
	tentative bool          // the duplicate address detection of an IPv6 address has not ended, or has failed
}

// parseAddress reads the payload of an RTM_NEWADDR or RTM_DELADDR message.
func parseAddress(m []byte) (address, error) {
	if len(m) < unix.SizeofIfAddrmsg {
		return address{}, fmt.Errorf("an address message of %d bytes is too short", len(m))
	}
	bits := int(m[1])
	a := address{
		index:     int(binary.NativeEndian.Uint32(m[4:])),
		permanent: m[2]&unix.IFA_F_PERMANENT != 0,
		secondary: m[2]&unix.IFA_F_SECONDARY != 0, // the same bit as IFA_F_TEMPORARY
		tentative: m[2]&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 && m[2]&unix.IFA_F_OPTIMISTIC == 0,
	}
	var local, peer netip.Addr
	err := eachAttr(m[unix.SizeofIfAddrmsg:], func(typ uint16, value []byte) {
		switch typ {
		case unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(value)
		case unix.IFA_ADDRESS:
			peer, _ = netip.AddrFromSlice(value)
		case unix.IFA_CACHEINFO:
			a.lifetime = leastLifetime(value)
		case unix.IFA_RT_PRIORITY:
			// The metric of a permanent address is no tag: an IPv6 address keeps our metric when another program replaces it.
			if a.tag == 0 && !a.permanent {
				a.tag = tagOfMetric(value)
			}
		case ifaProto:
			if len(value) == 1 {
				a.tag = Tag(value[0])
			}
		}
	})
	if err != nil {
		return address{}, err
	}
	// IPv4 messages have both attributes. IPv6 messages have IFA_LOCAL only if the
	// address has a peer.
	if !local.IsValid() {
		local = peer
	}
	if !peer.IsValid() {
		peer = local
	}
	a.prefix = netip.PrefixFrom(local, bits)
	a.subnet = netip.PrefixFrom(peer, bits).Masked()
	if !a.prefix.IsValid() || !a.subnet.IsValid() {
		return address{}, fmt.Errorf("an address message has no valid address with a prefix length of %d", bits)
	}
	return a, nil
}

// leastLifetime returns how long an address stays at least, from its struct ifa_cacheinfo. The kernel subtracts the address's
// age in whole seconds from the valid lifetime, so the address may have up to a second less than the kernel reports.
func leastLifetime(cacheInfo []byte) time.Duration {
	if len(cacheInfo) < 8 {
		return 0
	}
	return max(time.Duration(binary.NativeEndian.Uint32(cacheInfo[4:]))-1, 0) * time.Second
}

// floating reports whether the address has one of this package's tags.
func (a address) floating() bool { return a.tag == AgentTag || a.tag == AnnounceTag }

// own reports whether an address is the host's own: not a floating one that this package
// bound, and not one that any host may choose for itself (RFC 3927, RFC 4291).
func (a address) own() bool { return !a.floating() && !a.prefix.Addr().IsLinkLocalUnicast() }

// visibleOn reports whether the host answers for the address on an interface.
func (a address) visibleOn(ifindex int) bool { return a.index == ifindex || !perLink(a.prefix.Addr()) }

// perLink reports whether addr is an IPv6 link-local address. The same link-local address on two interfaces counts as two
// addresses (RFC 4007, section 5), whereas Linux answers for any other address on all interfaces.
func perLink(addr netip.Addr) bool { return addr.Is6() && addr.IsLinkLocalUnicast() }

// The ranks order the host's own addresses in [Identity.Addrs], lowest first.
const (
	primary = iota
	secondary
	// withoutSubnet is the rank of a /32 or /128, which is often another program's floating address, and of a point-to-point
	// address, whose subnet is that of its peer.
	withoutSubnet
)

func (a address) rank() int {
	switch {
	case a.subnet.IsSingleIP() || a.subnet != a.prefix.Masked():
		return withoutSubnet
	case a.secondary:
		return secondary
	}
	return primary
}
