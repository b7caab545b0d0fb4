package reset

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/netif"
)

// sendBuffer has room for the packets that wait for peers which do not answer ARP, so that these block no others.
const sendBuffer = 16 << 20

// halves are added to the sequence and acknowledgment numbers of the ACKs for one connection. Linux's connection
// tracking calls a segment invalid if either number is ahead of the connection, and passes one that is behind in both.
// Of two numbers that differ by 2³¹, one is behind.
var halves = [...]struct{ seq, ack uint32 }{{0, 0}, {1 << 31, 0}, {0, 1 << 31}, {1 << 31, 1 << 31}}

// Prompt sends each peer ACKs with random numbers, from an address that this host may no longer have. The peer answers
// with the right numbers (RFC 9293, section 3.10.7.4), and the kernel of the address's owner resets a connection that
// it does not know. A connection that is alive continues. All conns must have the same local address. It needs
// CAP_NET_RAW.
func (k *Kernel) Prompt(ctx context.Context, conns []Conn) error {
	// If both ends have the address, both are sockets of this host.
	conns = slices.DeleteFunc(slices.Clone(conns), func(c Conn) bool { return c.Peer.Addr() == c.Local.Addr() })
	if len(conns) == 0 {
		return nil
	}
	fd, err := openRaw(conns[0].Local.Addr())
	if err != nil {
		return fmt.Errorf("opening a raw socket: %w", err)
	}
	defer unix.Close(fd)
	// Most peers need only the first ACK, so all get that before any gets the second. This host's firewall may refuse
	// the invalid ones, so a connection has failed only if none was sent.
	seq := rand.Uint32()
	ack := rand.Uint32()
	sent := make(map[Conn]bool, len(conns))
	for _, half := range halves {
		err = k.each(ctx, conns, func(c Conn) error {
			to, from := c.route()
			err := unix.Sendmsg(fd, packet(c.Local, c.Peer, seq+half.seq, ack+half.ack), from, to, unix.MSG_DONTWAIT)
			if err != nil && !sent[c] {
				return err
			}
			sent[c] = true
			return nil
		})
	}
	return err
}

// PromptClients prompts this host's own connections to an address that it has just bound, which resets those that
// led to the previous owner. That owner cannot: the kernel drops a packet from another host with a local source. No
// packet leaves the host. PromptClients returns the number of connections. For IPv6, it also needs CAP_NET_ADMIN.
func (k *Kernel) PromptClients(ctx context.Context, addr netip.Addr) (int, error) {
	conns, err := list(ctx, opPeerIs, addr)
	if err != nil {
		return 0, err
	}
	// A connection from the address itself was opened after the bind.
	conns = slices.DeleteFunc(conns, func(c Conn) bool { return c.Local.Addr() == addr })
	for i, c := range conns {
		conns[i].Local = c.Peer
		conns[i].Peer = c.Local
	}
	if len(conns) > 0 && addr.Is6() {
		err = netif.ForgetRoutes()
		if err != nil {
			err = fmt.Errorf("emptying the cache of routes: %w", err)
		}
	}
	return len(conns), errors.Join(err, k.Prompt(ctx, conns))
}

// openRaw opens a socket that sends whole IP packets from any address of a family, and receives nothing.
func openRaw(like netip.Addr) (fd int, err error) {
	fd, err = unix.Socket(familyOf(like), unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return 0, err
	}
	level := unix.SOL_IPV6
	transparent := unix.IPV6_TRANSPARENT
	if like.Is4() {
		level = unix.SOL_IP
		transparent = unix.IP_TRANSPARENT
	}
	if err := unix.SetsockoptInt(fd, level, transparent, 1); err != nil {
		unix.Close(fd)
		return 0, err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, sendBuffer) // refused in a user namespace
	return fd, nil
}

// route returns the destination, and a control message with the source and the interface. The kernel does not
// read the packet's header to route it, and rules may depend on the source.
func (c Conn) route() (to unix.Sockaddr, from []byte) {
	local := c.Local.Addr()
	peer := c.Peer.Addr()
	if local.Is4() {
		return &unix.SockaddrInet4{Addr: peer.As4()}, unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: local.As4(), Ifindex: int32(c.id.Interface)})
	}
	return &unix.SockaddrInet6{Addr: peer.As16()}, unix.PktInfo6(&unix.Inet6Pktinfo{Addr: local.As16(), Ifindex: c.id.Interface})
}

// packet returns an IP packet with a bare ACK. The kernel fills in the length and the checksum of an IPv4 header.
func packet(from, to netip.AddrPort, seq, ack uint32) []byte {
	const (
		hopLimit  = 64
		sizeofTCP = 20
		flagACK   = 0x10
	)
	addrs := append(from.Addr().AsSlice(), to.Addr().AsSlice()...)
	tcp := make([]byte, sizeofTCP)
	binary.BigEndian.PutUint16(tcp[0:], from.Port())
	binary.BigEndian.PutUint16(tcp[2:], to.Port())
	binary.BigEndian.PutUint32(tcp[4:], seq)
	binary.BigEndian.PutUint32(tcp[8:], ack)
	tcp[12] = sizeofTCP / 4 << 4
	tcp[13] = flagACK
	binary.BigEndian.PutUint16(tcp[14:], 0xffff) // the window; 0 would stall a peer that accepts the segment
	// The pseudo-headers of both families have the same sum.
	binary.BigEndian.PutUint16(tcp[16:], checksum(slices.Concat(addrs, []byte{0, unix.IPPROTO_TCP, 0, sizeofTCP}, tcp)))
	header := []byte{6 << 4, 0, 0, 0, 0, sizeofTCP, unix.IPPROTO_TCP, hopLimit}
	if from.Addr().Is4() {
		header = []byte{4<<4 | 5, 0, 0, 0, 0, 0, 0, 0, hopLimit, unix.IPPROTO_TCP, 0, 0}
	}
	return slices.Concat(header, addrs, tcp)
}

// checksum is that of RFC 1071, for an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
