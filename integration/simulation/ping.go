package simulation

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"slices"

	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/announcer"
)

const ipv4Header = 20

// isPing reports whether the frame is an ICMP echo request or reply.
func (f *frame) isPing() bool { return f.operation == opPing || f.operation == opPingReply }

// decodePing decodes a ping of a process.
func decodePing(from, to mac, payload []byte) *frame {
	family, header, size := announcer.IPv4, ipv4Header, 4
	if payload[0]>>4 == 6 {
		family, header, size = announcer.IPv6, ipv6Header, 16
	}
	f := &frame{from: from, to: to, family: family, operation: opPing, senderMAC: from, payload: payload}
	f.sender, _ = netip.AddrFromSlice(payload[header-2*size : header-size])
	f.target, _ = netip.AddrFromSlice(payload[header-size : header])
	return f
}

// pingReply swaps the addresses of a ping and changes its type. Only the type changes a checksum (RFC 1624).
func pingReply(ping *frame, own mac) *frame {
	header, replyType := ipv4Header, byte(0)
	if ping.family == announcer.IPv6 {
		header, replyType = ipv6Header, 129
	}
	payload, size := slices.Clone(ping.payload), ping.target.BitLen()/8
	copy(payload[header-2*size:], ping.target.AsSlice())
	copy(payload[header-size:], ping.sender.AsSlice())
	icmp := payload[header:]
	sum := uint32(^binary.BigEndian.Uint16(icmp[2:])) + uint32(^(uint16(icmp[0]) << 8)) + uint32(replyType)<<8
	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}
	icmp[0] = replyType
	binary.BigEndian.PutUint16(icmp[2:], ^uint16(sum))
	return &frame{from: own, to: ping.from, family: ping.family, operation: opPingReply,
		sender: ping.target, senderMAC: own, target: ping.sender, payload: payload}
}

// firewall is the rule of a station for pings. Without one, all pass. The network's mutex guards it.
type firewall struct {
	name   string
	spared func(netip.Addr) bool // pings for these addresses pass
	limit  *rate.Limiter         // of the others
}

func sparesNone(netip.Addr) bool { return false }

func dropAllPings() *firewall { return &firewall{"drops pings", sparesNone, rate.NewLimiter(0, 0)} }

// drawFirewall draws a rule that drops or limits pings.
func (n *network) drawFirewall(draw *rand.Rand) *firewall {
	return pick(draw,
		dropAllPings(),
		&firewall{"limits pings", sparesNone, rate.NewLimiter(5, 5)},
		&firewall{"drops pings for floating addresses", n.isOwn, rate.NewLimiter(0, 0)},
	)
}

// setFirewall gives a station a rule, or with nil none. While the cluster runs, call it with the network's mutex held.
func (n *network) setFirewall(station mac, w *firewall) {
	n.firewalls[station] = w
	if w != nil {
		n.log.add(sourceWire, "%s %s", station, w.name)
	}
}

// filtersPings reports whether any station has a firewall.
func (n *network) filtersPings() bool {
	return slices.ContainsFunc(n.segment.stations, func(s station) bool { return n.firewalls[s.address()] != nil })
}

// asks reports whether a frame asks a station for its target, and gets past the station's firewall.
func (n *network) asks(station mac, f *frame) bool {
	w := n.firewalls[station]
	return f.operation == opRequest || f.operation == opPing && (w == nil || w.spared(f.target) || w.limit.Allow())
}

// checkPing checks that a ping goes to one of the cluster's hosts or to the gateway.
func (n *network) checkPing(k *kernel, f *frame) {
	isGateway := n.gateway != nil && f.to == n.gateway.mac
	isPinged := func(o *kernel) bool { return o.mac == f.to || o.spareMAC == f.to }
	if !isGateway && !slices.ContainsFunc(n.kernels, isPinged) && !slices.ContainsFunc(n.elsewhere, isPinged) {
		n.client.violated("%s pings %s, which is neither a member nor the gateway", k.name, f.to)
	}
}
