package netif

import (
	"encoding/binary"

	"github.com/mdlayher/socket"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// attachFilter attaches a socket filter that drops two kinds of events: the refreshes of
// addresses with our tag, and changes of routes other than default routes, of which a
// routing daemon may cause thousands at once.
func attachFilter(c *socket.Conn, tag tagAttr) error {
	const (
		typeAt  = 4                                          // nlmsg_type in struct nlmsghdr
		bitsAt  = unix.SizeofNlMsghdr + 1                    // rtm_dst_len in struct rtmsg
		flagsAt = unix.SizeofNlMsghdr + 2                    // ifa_flags in struct ifaddrmsg
		attrsAt = unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg // after struct ifaddrmsg
		all     = 1<<32 - 1                                  // of a message's bytes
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

		// An address. Without a lifetime it is another program's: Linux 6.1 leaves our tag on an
		// IPv4 address that is replaced.
		bpf.LoadAbsolute{Off: flagsAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: unix.IFA_F_PERMANENT, SkipTrue: 7},
		bpf.LoadConstant{Dst: bpf.RegX, Val: uint32(tag.typ)},
		bpf.LoadConstant{Dst: bpf.RegA, Val: attrsAt},
		bpf.LoadExtension{Num: bpf.ExtNetlinkAttr}, // 0: there is none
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
