package socket

import (
	"os"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// bindTo makes a socket receive t, and reports whether it is a tap.
//
// A socket that is bound to IPv4 or IPv6 makes the kernel clone every such packet. A tap, which is bound to all protocols,
// filters packets before the IP stack gets them, at a third of the cost. So a tap is used if it can ignore the packets that
// the host sends (Linux 4.20). A tap also sees packets that an ingress filter drops.
func bindTo(fd, ifindex int, t frame.Traffic) (isTap bool, err error) {
	if t.Filter == nil {
		return false, bind(fd, ifindex, t.EtherType)
	}
	if err := attachFilter(fd, t); err != nil {
		return false, err
	}
	if unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1) != nil {
		return false, bind(fd, ifindex, t.EtherType)
	}
	return true, bind(fd, ifindex, unix.ETH_P_ALL)
}

func bind(fd, ifindex int, protocol uint16) error {
	return os.NewSyscallError("bind", unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: networkOrder(protocol), Ifindex: ifindex}))
}

// ReceiveFor makes s receive the frames of another tap on its interface, which then only sends. Each tap costs every
// packet of the interface some time, whatever its protocol. ReceiveFor does nothing unless both sockets are taps.
func (s *Packet) ReceiveFor(other *Packet) error {
	if !s.isTap || !other.isTap {
		return nil
	}
	if err := s.control(func(fd int) error { return attachFilter(fd, s.traffic, other.traffic) }); err != nil {
		return err
	}
	// A socket cannot be unbound, so bind the other socket to a protocol that no frame has.
	return other.control(func(fd int) error { return bind(fd, other.ifindex, unix.ETH_P_LOOP) })
}

// attachFilter sets the filter of a socket that may get the frames of all protocols and all VLANs.
func attachFilter(fd int, wanted ...frame.Traffic) error {
	const vlanID = 0xfff // the mask of the VLAN ID; a tag with the ID 0 only carries a priority
	drop := bpf.RetConstant{Val: 0}
	program := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 3},
		bpf.LoadExtension{Num: bpf.ExtVLANTag},
		bpf.JumpIf{Cond: bpf.JumpBitsNotSet, Val: vlanID, SkipTrue: 1},
		drop,
		bpf.LoadExtension{Num: bpf.ExtProto},
	}
	for _, t := range wanted {
		program = append(program, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(t.EtherType), SkipTrue: uint8(len(t.Filter))})
		for _, i := range t.Filter { // each filter ends with a return, so no packet runs on into the next filter
			program = append(program, i)
		}
	}
	return attach(fd, append(program, drop))
}

func attach(fd int, program []bpf.Instruction) error {
	raw, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	filter := make([]unix.SockFilter, len(raw))
	for n, i := range raw {
		filter[n] = unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K}
	}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	return os.NewSyscallError("setsockopt SO_ATTACH_FILTER", err)
}
