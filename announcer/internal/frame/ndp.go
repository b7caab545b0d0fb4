package frame

import (
	"encoding/binary"
	"encoding/hex"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/ndp"
	"golang.org/x/net/bpf"
)

// Neighbor discovery for IPv6 (RFC 4861) over Ethernet (RFC 2464). A solicitation
// corresponds to an ARP request, and an advertisement to a reply.
const (
	ipv6HeaderLen = 40
	ipv6ICMP      = 58

	// ndpHopLimit shows that no router has forwarded a message (RFC 4861, sections 7.1.1
	// and 7.1.2).
	ndpHopLimit = 255

	ndpSolicitation  = 135
	ndpAdvertisement = 136

	// ndpNonce is the option with which a host recognizes its own solicitations (RFC
	// 3971, section 5.3.2).
	ndpNonce = 14
)

// ndpFilter passes solicitations and advertisements.
var ndpFilter = mustAssemble([]bpf.Instruction{
	bpf.LoadAbsolute{Off: 6, Size: 1}, // next header
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ipv6ICMP, SkipTrue: 4},
	bpf.LoadAbsolute{Off: ipv6HeaderLen, Size: 1}, // type of the message
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: ndpSolicitation, SkipTrue: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ndpAdvertisement, SkipTrue: 1},
	bpf.RetConstant{Val: MaxPayload},
	bpf.RetConstant{Val: 0},
})

func mustAssemble(program []bpf.Instruction) []bpf.RawInstruction {
	raw, err := bpf.Assemble(program)
	if err != nil {
		panic(err)
	}
	return raw
}

// allNodes is the group of all hosts of a segment (RFC 4291, section 2.7.1).
var allNodes = netip.MustParseAddr("ff02::1")

// SolicitedNode returns the group in which a host is asked for addr (RFC 4291, section
// 2.7.1). Every host that has the address is a member.
func SolicitedNode(addr netip.Addr) netip.Addr {
	group := netip.MustParseAddr("ff02::1:ff00:0").As16()
	a := addr.As16()
	copy(group[13:], a[13:])
	return netip.AddrFrom16(group)
}

// groupMAC returns the MAC of a multicast group (RFC 2464, section 7).
func groupMAC(group netip.Addr) net.HardwareAddr {
	a := group.As16()
	return net.HardwareAddr{0x33, 0x33, a[12], a[13], a[14], a[15]}
}

// ndpAnnouncements encodes an unsolicited advertisement: it replaces what caches know of
// addr (RFC 4861, section 7.2.6). A host that forwards packets says so, or others would
// no longer use it as a router (section 7.2.5).
func ndpAnnouncements(own net.HardwareAddr, addr netip.Addr, router bool) []Frame {
	return []Frame{ndpFrame(groupMAC(allNodes), addr, allNodes, &ndp.NeighborAdvertisement{
		Router: router, Override: true, TargetAddress: addr,
		Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: own}},
	})}
}

// ndpProbe encodes a solicitation for addr. The answer to one from :: goes to all nodes, so a single host is asked from
// source, if source is valid. That probe carries an empty nonce, which tells it from a client's solicitation.
func ndpProbe(to, own net.HardwareAddr, source, addr, host netip.Addr) Frame {
	if !IsStation(to) || !source.IsValid() {
		return ndpNonceProbe(to, own, addr, Nonce{})
	}
	return ndpSolicit(to, own, source, addr, host, nonceAsOption(Nonce{}))
}

// ndpRequest encodes a solicitation for target, a host's own address.
func ndpRequest(to, own net.HardwareAddr, source, target netip.Addr) Frame {
	return ndpSolicit(to, own, source, target, target)
}

// ndpSolicit encodes a solicitation for target from an address of this host. Caches learn the MAC of that address from it, and
// the answer goes to that address alone (RFC 4861, sections 7.2.3 and 7.2.4).
//
// A single host is asked at its own link-local address, whichever address it is asked for: receive
// queues, and the links of a bond, keep only the order of packets between the same two addresses. Any
// other solicitation is sent to the group: a host that does not have the target would forward a packet
// to the target itself.
func ndpSolicit(to, own net.HardwareAddr, source, target, host netip.Addr, more ...ndp.Option) Frame {
	destination := SolicitedNode(target)
	if IsStation(to) && host.IsLinkLocalUnicast() {
		destination = host
	}
	return ndpFrame(ndpTarget(to, target), source, destination, &ndp.NeighborSolicitation{
		TargetAddress: target,
		Options:       append([]ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: own}}, more...),
	})
}

// ndpNonceProbe encodes a solicitation from ::, as in duplicate address detection (RFC 4862, section 5.4.2).
// It carries n unless that is zero. The host that has the address answers to all nodes.
func ndpNonceProbe(to, _ net.HardwareAddr, addr netip.Addr, n Nonce) Frame {
	m := &ndp.NeighborSolicitation{TargetAddress: addr}
	if n != (Nonce{}) {
		m.Options = []ndp.Option{nonceAsOption(n)}
	}
	return ndpFrame(ndpTarget(to, addr), netip.IPv6Unspecified(), SolicitedNode(addr), m)
}

// ndpCopy encodes a solicitation from source that carries n.
func ndpCopy(to, own net.HardwareAddr, source, addr netip.Addr, n Nonce) Frame {
	return ndpSolicit(to, own, source, addr, netip.Addr{}, nonceAsOption(n))
}

func nonceAsOption(n Nonce) ndp.Option { return &ndp.RawOption{Type: ndpNonce, Length: 1, Value: n[:]} }

// ndpTarget returns the MAC to send a solicitation to. In place of a broadcast it returns the MAC of the target's group.
func ndpTarget(to net.HardwareAddr, target netip.Addr) net.HardwareAddr {
	if to[0]&1 != 0 {
		return groupMAC(SolicitedNode(target))
	}
	return to
}

func ndpFrame(to net.HardwareAddr, source, destination netip.Addr, m ndp.Message) Frame {
	body, err := ndp.MarshalMessageChecksum(m, source, destination)
	if err != nil {
		panic(err) // only for addresses that are not IPv6, or MACs of another length
	}
	return Frame{To: to, Payload: ipv6Packet(source, destination, ndpHopLimit, body)}
}

// ipv6Packet returns the packet of an ICMPv6 message.
func ipv6Packet(source, destination netip.Addr, hopLimit byte, body []byte) []byte {
	b := make([]byte, ipv6HeaderLen, ipv6HeaderLen+len(body))
	b[0] = 6 << 4
	binary.BigEndian.PutUint16(b[4:], uint16(len(body)))
	b[6] = ipv6ICMP
	b[7] = hopLimit
	copy(b[8:], source.AsSlice())
	copy(b[24:], destination.AsSlice())
	return append(b, body...)
}

// decodeNDP reports as malformed what RFC 4861, sections 7.1.1 and 7.1.2, tells a host to discard.
func decodeNDP(payload []byte, from net.HardwareAddr) (Message, Kind) {
	source, destination, body, kind := ndpBody(payload)
	if kind != Claim {
		return Message{}, kind
	}
	parsed, err := ndp.ParseMessage(body)
	if err != nil {
		return Message{}, Malformed
	}
	switch p := parsed.(type) {
	case *ndp.NeighborSolicitation:
		return solicitation(p, source, destination, from)
	case *ndp.NeighborAdvertisement:
		return advertisement(p, destination, from)
	}
	return Message{}, Foreign
}

// ndpBody returns the addresses and the ICMPv6 message of a packet. kind is Claim if the message is worth parsing, and
// otherwise says why it is not.
func ndpBody(payload []byte) (source, destination netip.Addr, body []byte, kind Kind) {
	if len(payload) < ipv6HeaderLen || payload[0]>>4 != 6 {
		return source, destination, nil, Malformed
	}
	length := int(binary.BigEndian.Uint16(payload[4:]))
	rest := payload[ipv6HeaderLen:]
	switch {
	case payload[6] != ipv6ICMP:
		return source, destination, nil, Foreign
	case length > len(rest), length < 24: // a message needs 24 bytes to hold its target address
		return source, destination, nil, Malformed
	}
	source, _ = netip.AddrFromSlice(payload[8:24])
	destination, _ = netip.AddrFromSlice(payload[24:40])
	body = rest[:length]
	switch {
	case body[0] != ndpSolicitation && body[0] != ndpAdvertisement:
		return source, destination, nil, Foreign
	case payload[7] != ndpHopLimit, body[1] != 0, icmpv6Sum(source, destination, body) != 0:
		return source, destination, nil, Malformed
	}
	return source, destination, body, Claim
}

// icmpv6Sum returns the checksum over a message with its pseudo-header. The result is 0 if the message contains its correct
// checksum (RFC 4443, section 2.3).
func icmpv6Sum(source, destination netip.Addr, body []byte) uint16 {
	rest := [4]byte{3: ipv6ICMP}
	binary.BigEndian.PutUint16(rest[:], uint16(len(body)))
	return checksum(source.AsSlice(), destination.AsSlice(), rest[:], body)
}

// solicitation decodes a neighbor solicitation. Like a neighbor cache, it takes the sender's MAC from the link-layer address
// option, if there is one (RFC 4861, section 7.2.3).
func solicitation(p *ndp.NeighborSolicitation, source, destination netip.Addr, from net.HardwareAddr) (Message, Kind) {
	mac, has := linkLayerAddress(p.Options, ndp.Source)
	nonce, hasNonce := nonceOption(p.Options)
	m := Message{MAC: slices.Clone(from), Sender: source, Target: p.TargetAddress}
	switch {
	case p.TargetAddress.IsMulticast():
		return Message{}, Malformed
	case source.IsUnspecified() && (has || destination != SolicitedNode(p.TargetAddress)):
		return Message{}, Malformed
	case source.IsUnspecified(), hasNonce:
		m.Sender = netip.IPv6Unspecified()
		m.Nonce = nonce
		return m, Probe
	case has:
		m.MAC = mac
	}
	return m, Claim
}

// advertisement decodes a neighbor advertisement. The claimed address is its target, whatever its source address is, and the
// MAC comes from the link-layer address option, if there is one (RFC 4861, section 7.2.5).
func advertisement(p *ndp.NeighborAdvertisement, destination netip.Addr, from net.HardwareAddr) (Message, Kind) {
	if p.TargetAddress.IsMulticast() || p.TargetAddress.IsUnspecified() || p.Solicited && destination.IsMulticast() {
		return Message{}, Malformed
	}
	m := Message{MAC: slices.Clone(from), Sender: p.TargetAddress, Target: destination, Reply: true}
	if mac, has := linkLayerAddress(p.Options, ndp.Target); has {
		m.MAC = mac
	}
	return m, Claim
}

// linkLayerAddress returns the MAC in the source or target link-layer address option, and whether there is such an option.
func linkLayerAddress(options []ndp.Option, of ndp.Direction) (net.HardwareAddr, bool) {
	for _, o := range options {
		if l, ok := o.(*ndp.LinkLayerAddress); ok && l.Direction == of {
			return slices.Clone(l.Addr), true
		}
	}
	return nil, false
}

// nonceOption returns the nonce of a solicitation, if it has six bytes like the nonces of this package.
func nonceOption(options []ndp.Option) (n Nonce, found bool) {
	for _, o := range options {
		if nonce, ok := o.(*ndp.Nonce); ok {
			if b, err := hex.DecodeString(nonce.String()); err == nil && len(b) == len(n) {
				return Nonce(b), true
			}
		}
	}
	return n, false
}
