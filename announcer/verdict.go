package announcer

import (
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// A FrameKind says how a received frame was classified. Every frame gets exactly one.
type FrameKind int

// The kinds, in the order in which they are checked.
const (
	// FrameElsewhere: addressed to another host or VLAN.
	FrameElsewhere FrameKind = iota
	// FrameMalformed: too short, with lengths that IPv4 over Ethernet cannot have, or what
	// RFC 4861, section 7.1, tells hosts to discard.
	FrameMalformed
	// FrameForeign: not an ARP request or reply for IPv4 over Ethernet; neither a neighbor
	// solicitation nor an advertisement.
	FrameForeign
	// FrameProbe: a probe (sender address 0.0.0.0 or ::).
	FrameProbe
	// FrameOtherAddress: claims an address without a Listener.
	FrameOtherAddress
	// FrameBadMAC: claims an address for a MAC that is zero or a group address.
	FrameBadMAC
	// FrameStale: received before the first Listener of the address was created.
	FrameStale
	// FrameOwn: sent by an interface of this host.
	FrameOwn
	// FrameClaim: another station says that the address is its own.
	FrameClaim

	frameKinds // the number of kinds
)

var kindNames = [frameKinds]string{
	FrameElsewhere:    "elsewhere",
	FrameMalformed:    "malformed",
	FrameForeign:      "foreign",
	FrameProbe:        "probe",
	FrameOtherAddress: "other address",
	FrameBadMAC:       "bad MAC",
	FrameStale:        "stale",
	FrameOwn:          "own",
	FrameClaim:        "claim",
}

// String returns the kind's name in lower case, such as "other address".
func (k FrameKind) String() string {
	if k < 0 || k >= frameKinds {
		return fmt.Sprintf("kind %d", int(k))
	}
	return kindNames[k]
}

// A message is a received frame with its kind.
type message struct {
	frame.Message
	received time.Time
	kind     FrameKind
}

// kindOf holds the kind for each content of a frame. That of a claim is preliminary.
var kindOf = [...]FrameKind{frame.Malformed: FrameMalformed, frame.Foreign: FrameForeign, frame.Probe: FrameProbe, frame.Claim: FrameClaim}

// classify decodes a frame, and returns it with the listeners to deliver a claim to. listenersOf returns the listeners
// of an address, and isOwn reports whether a MAC belongs to this host.
func classify(in Inbound, p *frame.Protocol, listenersOf func(netip.Addr) []*Listener, isOwn func(net.HardwareAddr) bool) (m message, listeners []*Listener) {
	if in.Elsewhere {
		return message{kind: FrameElsewhere}, nil
	}
	decoded, content := p.Decode(in.Payload, in.From)
	m = message{decoded, in.Received, kindOf[content]}
	if content == frame.Claim {
		m.kind, listeners = m.judge(listenersOf, isOwn)
	}
	return m, listeners
}

// judge returns the kind of a message whose sender has an address.
func (m message) judge(listenersOf func(netip.Addr) []*Listener, isOwn func(net.HardwareAddr) bool) (FrameKind, []*Listener) {
	all := listenersOf(m.Sender)
	if len(all) == 0 {
		return FrameOtherAddress, nil
	}
	if !IsStation(m.MAC) {
		return FrameBadMAC, nil
	}
	var listeners []*Listener
	for _, l := range all {
		if !m.received.Before(l.since) {
			listeners = append(listeners, l)
		}
	}
	if len(listeners) == 0 {
		return FrameStale, nil
	}
	if isOwn(m.MAC) {
		return FrameOwn, nil
	}
	return FrameClaim, listeners
}

// Tally counts received frames by kind. The zero Tally is ready to use, also by several
// wires. It is safe for concurrent use.
type Tally [frameKinds]atomic.Uint64

func (t *Tally) add(k FrameKind) { t[k].Add(1) }

// Counts returns the number of frames of every kind.
func (t *Tally) Counts() map[FrameKind]uint64 {
	m := make(map[FrameKind]uint64, len(t))
	for v := range t {
		m[FrameKind(v)] = t[v].Load()
	}
	return m
}
