package frame

import (
	"bytes"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
)

// ARP for IPv4 over Ethernet (RFC 826); other kinds are not supported.
const (
	arpEthernet = 1
	arpIPv4     = 0x0800
	ipv4Len     = 4
	arpLen      = 28
)

// copyMark marks the copy of a probe, in the place where Ethernet has padding. Some clients put a target MAC into their
// requests, and without the mark that MAC would pass for a nonce.
const copyMark = "consul-vip"

// arpAnnouncements encodes a gratuitous request and a gratuitous reply.
func arpAnnouncements(own net.HardwareAddr, addr netip.Addr, _ bool) []Frame {
	// An ARP Announcement differs from an ARP Probe only in the sender address, so the
	// target MAC is zero (RFC 5227, sections 1.1 and 2.3).
	request := arpFrame(Broadcast, arp.OperationRequest, own, addr, zeroMAC, addr)
	// In a gratuitous reply the target MAC is the sender's (RFC 5944, section 4.6).
	reply := arpFrame(Broadcast, arp.OperationReply, own, addr, own, addr)
	return []Frame{request, reply}
}

// arpProbe encodes a probe. Its sender address is zero, so no cache learns from it
// (RFC 5227, section 1.1).
func arpProbe(to, own net.HardwareAddr, _, addr, _ netip.Addr) Frame {
	return arpNonceProbe(to, own, addr, Nonce{})
}

// arpRequest encodes a request for target from an address of this host. Caches learn
// the MAC of that address from it (RFC 826).
func arpRequest(to, own net.HardwareAddr, source, target netip.Addr) Frame {
	return arpFrame(to, arp.OperationRequest, own, source, zeroMAC, target)
}

// arpNonceProbe encodes a probe that carries a nonce as target MAC. The zero Nonce makes it
// a plain probe.
func arpNonceProbe(to, own net.HardwareAddr, addr netip.Addr, n Nonce) Frame {
	return arpFrame(to, arp.OperationRequest, own, netip.IPv4Unspecified(), n[:], addr)
}

// arpCopy encodes a request that carries a nonce as target MAC, and copyMark.
func arpCopy(to, own net.HardwareAddr, source, addr netip.Addr, n Nonce) Frame {
	f := arpFrame(to, arp.OperationRequest, own, source, n[:], addr)
	f.Payload = append(f.Payload, copyMark...)
	return f
}

func arpFrame(to net.HardwareAddr, op arp.Operation,
	senderMAC net.HardwareAddr, sender netip.Addr, targetMAC net.HardwareAddr, target netip.Addr) Frame {
	p := arp.Packet{
		HardwareType:       arpEthernet,
		ProtocolType:       arpIPv4,
		HardwareAddrLength: MACLen,
		IPLength:           ipv4Len,
		Operation:          op,
		SenderHardwareAddr: senderMAC,
		SenderIP:           sender,
		TargetHardwareAddr: targetMAC,
		TargetIP:           target,
	}
	payload, _ := p.MarshalBinary() // never fails, according to its documentation
	return Frame{To: to, Payload: payload}
}

// decodeARP treats requests and replies alike, as an ARP cache does (RFC 826; RFC 5227, section 2.4).
func decodeARP(payload []byte, _ net.HardwareAddr) (Message, Kind) {
	var p arp.Packet
	if err := p.UnmarshalBinary(payload); err != nil {
		return Message{}, Malformed
	}
	switch {
	case p.HardwareType != arpEthernet, p.ProtocolType != arpIPv4:
		return Message{}, Foreign
	case p.HardwareAddrLength != MACLen, p.IPLength != ipv4Len:
		return Message{}, Malformed
	case p.Operation != arp.OperationRequest && p.Operation != arp.OperationReply:
		return Message{}, Foreign
	}
	m := Message{MAC: p.SenderHardwareAddr, Sender: p.SenderIP, Target: p.TargetIP, Reply: p.Operation == arp.OperationReply}
	if !m.Reply && m.Sender != m.Target && bytes.HasPrefix(payload[arpLen:], []byte(copyMark)) {
		m.Sender = netip.IPv4Unspecified()
	}
	if !m.Sender.IsUnspecified() {
		return m, Claim
	}
	if !m.Reply { // the target MAC of a reply is the receiver's
		copy(m.Nonce[:], p.TargetHardwareAddr)
	}
	return m, Probe
}
