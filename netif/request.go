package netif

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// request is a netlink message that adds or removes an address. Its body does not change once it is built, so each refresh can
// reuse it.
type request struct {
	kind  uint16 // RTM_NEWADDR or RTM_DELADDR
	flags int    // NLM_F_CREATE and the like
	body  []byte // its length is a multiple of netlink's alignment
}

// add appends a part to the body of a request that is being built.
func (r *request) add(part nl.NetlinkRequestData) { r.body = append(r.body, part.Serialize()...) }

// appendTo appends the request with its header (struct nlmsghdr of linux/netlink.h).
func (r request) appendTo(b []byte, seq uint32) []byte {
	b = binary.NativeEndian.AppendUint32(b, uint32(unix.SizeofNlMsghdr+len(r.body)))
	b = binary.NativeEndian.AppendUint16(b, r.kind)
	b = binary.NativeEndian.AppendUint16(b, uint16(r.flags|unix.NLM_F_REQUEST))
	b = binary.NativeEndian.AppendUint32(b, seq)
	b = binary.NativeEndian.AppendUint32(b, 0) // the sender's port, which the kernel knows anyway
	return append(b, r.body...)
}

// newAddr returns the request that adds p to an interface for a number of seconds.
// The flags are NLM_F_CREATE and the like.
func newAddr(index int, p netip.Prefix, tag tagAttr, seconds uint32, flags int) request {
	req := request{kind: unix.RTM_NEWADDR, flags: flags}
	msg := ifAddrmsg(index, p)

	// IPv4 ignores the preferred lifetime when it selects a source address, so a shorter preferred lifetime would only change
	// the output of "ip address".
	preferred := seconds
	if p.Addr().Is6() {
		// A floating address must answer at once. Duplicate address detection (RFC
		// 4862, section 5.4) would keep it unusable for a second or more, and the
		// lock already makes sure that no other host has it. Preferred lifetime 0
		// keeps it out of source address selection (RFC 6724, section 5, rule 3), so
		// the host's own connections survive when it moves.
		msg.Flags = unix.IFA_F_NODAD
		preferred = 0
	}

	lifetimes := nl.IfaCacheInfo{Valid: seconds, Prefered: preferred}
	req.add(msg)
	addLocal(&req, p.Addr())
	req.add(nl.NewRtAttr(unix.IFA_CACHEINFO, lifetimes.Serialize()))
	req.add(nl.NewRtAttr(int(tag.typ), tag.value))
	return req
}

// delAddr returns the request that removes p from an interface. The kernel compares
// the address and the prefix length, never the tag.
func delAddr(index int, p netip.Prefix) request {
	req := request{kind: unix.RTM_DELADDR}
	req.add(ifAddrmsg(index, p))
	addLocal(&req, p.Addr())
	return req
}

func ifAddrmsg(index int, p netip.Prefix) *nl.IfAddrmsg {
	msg := nl.NewIfAddrmsg(family(p.Addr()))
	msg.Prefixlen = uint8(p.Bits())
	msg.Index = uint32(index)
	return msg
}

func addLocal(req *request, a netip.Addr) {
	req.add(nl.NewRtAttr(unix.IFA_LOCAL, a.AsSlice()))
	req.add(nl.NewRtAttr(unix.IFA_ADDRESS, a.AsSlice()))
}

func family(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
