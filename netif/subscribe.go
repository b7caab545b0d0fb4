package netif

import (
	"encoding/binary"
	"errors"

	"github.com/mdlayher/socket"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// subscribe opens one socket for the events of links, addresses and routes, so that
// all arrive in the kernel's order.
func subscribe(tag tagAttr, buffer int) (*socket.Conn, error) {
	c, err := socket.Socket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_ROUTE, "rtnetlink", nil)
	if err != nil {
		return nil, err
	}
	// SetReadBuffer forces the size if the process may (CAP_NET_ADMIN). Otherwise
	// the kernel limits it (net.core.rmem_max). A smaller buffer loses events
	// earlier, and Watch reports the loss.
	if err := c.SetReadBuffer(buffer); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	if err := attachFilter(c, tag); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	groups := []int{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE}
	addr := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, g := range groups {
		addr.Groups |= 1 << (g - 1)
	}
	if err := c.Bind(addr); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// attachFilter attaches a socket filter that drops two kinds of events: the refreshes of
// addresses with our tag, and changes of routes other than default routes, of which a
// routing daemon may cause thousands at once.
func attachFilter(c *socket.Conn, tag tagAttr) error {
	const (
		typeAt  = 4                                          // nlmsg_type in struct nlmsghdr
		bitsAt  = unix.SizeofNlMsghdr + 1                    // rtm_dst_len in struct rtmsg
		flagsAt = unix.SizeofNlMsghdr + 2                    // ifa_flags in struct ifaddrmsg
		attrsAt = unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg // after struct ifaddrmsg
		all     = 1<<32 - 1                                  // as the filter's result, keeps all bytes of the message
	)
	var ours uint32
	for _, b := range tag.value {
		ours = ours<<8 | uint32(b)
	}
	program, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: typeAt, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: filterOrder(unix.RTM_NEWADDR), SkipTrue: 5},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: filterOrder(unix.RTM_NEWROUTE), SkipTrue: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: filterOrder(unix.RTM_DELROUTE), SkipTrue: 12},
		bpf.LoadAbsolute{Off: bitsAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 10},
		bpf.RetConstant{Val: 0},

		// The message is about a new address. Keep it if the address has no lifetime, because then it is another program's,
		// whatever its tag: Linux 6.1 leaves our tag on an IPv4 address that another program replaces.
		bpf.LoadAbsolute{Off: flagsAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: unix.IFA_F_PERMANENT, SkipTrue: 7},
		bpf.LoadConstant{Dst: bpf.RegX, Val: uint32(tag.typ)},
		bpf.LoadConstant{Dst: bpf.RegA, Val: attrsAt},
		bpf.LoadExtension{Num: bpf.ExtNetlinkAttr}, // finds the tag's attribute, or gives 0 if the message has none
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 3},
		bpf.TAX{},
		bpf.LoadIndirect{Off: unix.SizeofRtAttr, Size: len(tag.value)},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ours, SkipTrue: 1},
		bpf.RetConstant{Val: all},
		bpf.RetConstant{Val: 0},
	})
	if err != nil {
		return err
	}
	return c.SetBPF(program)
}

// filterOrder converts a message type to the value that BPF loads: BPF reads numbers in
// network byte order, and netlink writes them in the host's.
func filterOrder(typ uint16) uint32 {
	return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, typ)))
}
