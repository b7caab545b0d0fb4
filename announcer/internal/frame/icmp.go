package frame

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/net/bpf"
)

// Echo messages of ICMP (RFC 792) and ICMPv6 (RFC 4443, section 4), with their IP headers.
const (
	ipv4HeaderLen = 20
	ipv4ICMP      = 1

	icmpHeaderLen     = 8
	icmpEchoReply     = 0
	icmpEchoRequest   = 8
	icmpv6EchoRequest = 128
	icmpv6EchoReply   = 129

	// pingHopLimit keeps a host that forwards packets from passing on a ping for an address that it has released.
	pingHopLimit = 1

	// networkControl is the type of service of a ping: class selector 6 (RFC 4594, section 3.2). Linux copies it to the reply.
	networkControl = 0xc0

	// pingID and pingData tell this package's pings from the pings of other programs, also in a packet capture.
	pingID   = 0x6376
	pingData = "consul-vip"
)

// A Ping is an ICMP echo request or reply.
type Ping struct {
	Source, Destination netip.Addr
	Reply               bool
}

// The filters of the ping sockets pass ICMP messages whose identifier is pingID. They assume an IP header without options.
var (
	icmpFilter   = pingFilter(9, ipv4ICMP, ipv4HeaderLen)
	icmpv6Filter = pingFilter(6, ipv6ICMP, ipv6HeaderLen)
)

func pingFilter(protocolAt, icmp, headerLen uint32) []bpf.RawInstruction {
	return mustAssemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: protocolAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: icmp, SkipTrue: 3},
		bpf.LoadAbsolute{Off: headerLen + 4, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: pingID, SkipTrue: 1},
		bpf.RetConstant{Val: MaxPayload},
		bpf.RetConstant{Val: 0},
	})
}

// Encode returns the IP packet of m, whose addresses are of one family.
func (m Ping) Encode(sequence uint16) []byte {
	body := make([]byte, icmpHeaderLen, icmpHeaderLen+len(pingData))
	body[0] = m.icmpType()
	binary.BigEndian.PutUint16(body[4:], pingID)
	binary.BigEndian.PutUint16(body[6:], sequence)
	body = append(body, pingData...)
	binary.BigEndian.PutUint16(body[2:], m.checksum(body))
	if m.Source.Is6() {
		b := ipv6Packet(m.Source, m.Destination, pingHopLimit, body)
		b[0] |= networkControl >> 4
		return b
	}
	const dontFragment = 0x40 // with this flag the identification may be zero (RFC 6864, section 4.1)
	b := make([]byte, ipv4HeaderLen, ipv4HeaderLen+len(body))
	b[0] = 4<<4 | ipv4HeaderLen/4
	b[1] = networkControl
	b[6] = dontFragment
	b[8] = pingHopLimit
	b[9] = ipv4ICMP
	binary.BigEndian.PutUint16(b[2:], uint16(ipv4HeaderLen+len(body)))
	copy(b[12:], m.Source.AsSlice())
	copy(b[16:], m.Destination.AsSlice())
	binary.BigEndian.PutUint16(b[10:], checksum(b))
	return append(b, body...)
}

func (m Ping) icmpType() byte {
	switch {
	case m.Source.Is6() && m.Reply:
		return icmpv6EchoReply
	case m.Source.Is6():
		return icmpv6EchoRequest
	case m.Reply:
		return icmpEchoReply
	}
	return icmpEchoRequest
}

func (m Ping) checksum(body []byte) uint16 {
	if m.Source.Is6() {
		return icmpv6Sum(m.Source, m.Destination, body)
	}
	return checksum(body)
}

// IsIPv4 reports whether an IP packet has version 4.
func IsIPv4(packet []byte) bool { return len(packet) > 0 && packet[0]>>4 == 4 }

// DecodePing decodes an IP packet. It reports whether the packet is an intact ping of this package, or the reply to such a
// ping.
func DecodePing(packet []byte) (m Ping, ok bool) {
	var body []byte
	switch {
	case len(packet) >= ipv4HeaderLen && packet[0] == 4<<4|ipv4HeaderLen/4 && packet[9] == ipv4ICMP:
		const fragment = 0x3fff // the flag "more fragments" and the fragment offset
		length := int(binary.BigEndian.Uint16(packet[2:]))
		if length < ipv4HeaderLen || length > len(packet) ||
			binary.BigEndian.Uint16(packet[6:])&fragment != 0 || checksum(packet[:ipv4HeaderLen]) != 0 {
			return Ping{}, false
		}
		m.Source = netip.AddrFrom4([4]byte(packet[12:]))
		m.Destination = netip.AddrFrom4([4]byte(packet[16:]))
		body = packet[ipv4HeaderLen:length]
	case len(packet) >= ipv6HeaderLen && packet[0]>>4 == 6 && packet[6] == ipv6ICMP:
		length := ipv6HeaderLen + int(binary.BigEndian.Uint16(packet[4:]))
		if length > len(packet) {
			return Ping{}, false
		}
		m.Source = netip.AddrFrom16([16]byte(packet[8:]))
		m.Destination = netip.AddrFrom16([16]byte(packet[24:]))
		body = packet[ipv6HeaderLen:length]
	}
	if len(body) < icmpHeaderLen || binary.BigEndian.Uint16(body[4:]) != pingID || string(body[icmpHeaderLen:]) != pingData {
		return Ping{}, false
	}
	m.Reply = body[0] == icmpEchoReply || body[0] == icmpv6EchoReply
	if body[0] != m.icmpType() || body[1] != 0 || m.checksum(body) != 0 {
		return Ping{}, false
	}
	return m, true
}

// PingSequence returns the sequence number of a packet that DecodePing accepts.
func PingSequence(packet []byte) uint16 {
	if IsIPv4(packet) {
		return binary.BigEndian.Uint16(packet[ipv4HeaderLen+6:])
	}
	return binary.BigEndian.Uint16(packet[ipv6HeaderLen+6:])
}

// checksum returns the Internet checksum (RFC 1071) of parts, of which only the last may have an odd length. It is 0
// if they contain their correct checksum.
func checksum(parts ...[]byte) uint16 {
	var sum uint32
	for _, b := range parts {
		for ; len(b) > 1; b = b[2:] {
			sum += uint32(binary.BigEndian.Uint16(b))
		}
		if len(b) == 1 {
			sum += uint32(b[0]) << 8
		}
	}
	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
