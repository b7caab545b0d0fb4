package announcer

import (
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// A Verdict says how a received frame was classified. Every frame gets exactly one.
type Verdict int

// The verdicts, in the order in which they are checked.
const (
	// VerdictElsewhere: addressed to another host or VLAN.
	VerdictElsewhere Verdict = iota
	// VerdictMalformed: too short, with lengths that IPv4 over Ethernet cannot have, or what
	// RFC 4861, section 7.1, tells hosts to discard.
	VerdictMalformed
	// VerdictForeign: not an ARP request or reply for IPv4 over Ethernet; neither a neighbor
	// solicitation nor an advertisement.
	VerdictForeign
	// VerdictProbe: a probe (sender address 0.0.0.0 or ::).
	VerdictProbe
	// VerdictOtherAddress: claims an address without a Listener.
	VerdictOtherAddress
	// VerdictBadMAC: claims an address for a MAC that is zero or a group address.
	VerdictBadMAC
	// VerdictStale: received before the first Listener of the address was created.
	VerdictStale
	// VerdictOwn: sent by an interface of this host.
	VerdictOwn
	// VerdictClaim: another station says that the address is its own.
	VerdictClaim

	verdicts // the number of verdicts
)

var verdictNames = [verdicts]string{
	VerdictElsewhere:    "elsewhere",
	VerdictMalformed:    "malformed",
	VerdictForeign:      "foreign",
	VerdictProbe:        "probe",
	VerdictOtherAddress: "other address",
	VerdictBadMAC:       "bad MAC",
	VerdictStale:        "stale",
	VerdictOwn:          "own",
	VerdictClaim:        "claim",
}

// String returns the verdict's name in lower case, such as "other address".
func (v Verdict) String() string {
	if v < 0 || v >= verdicts {
		return fmt.Sprintf("verdict %d", int(v))
	}
	return verdictNames[v]
}

// A message is a received frame with its verdict.
type message struct {
	frame.Message
	received time.Time
	verdict  Verdict
}

// verdictOf holds the verdict of each kind of frame. That of a claim is preliminary.
var verdictOf = [...]Verdict{frame.Malformed: VerdictMalformed, frame.Foreign: VerdictForeign, frame.Probe: VerdictProbe, frame.Claim: VerdictClaim}

// classify decodes a frame, and returns it with the listeners to deliver a claim to. listenersOf returns the listeners
// of an address, and isOwn reports whether a MAC belongs to this host.
func classify(in Inbound, p *frame.Protocol, listenersOf func(netip.Addr) []*Listener, isOwn func(net.HardwareAddr) bool) (m message, listeners []*Listener) {
	if in.Elsewhere {
		return message{verdict: VerdictElsewhere}, nil
	}
	decoded, kind := p.Decode(in.Payload, in.From)
	m = message{decoded, in.Received, verdictOf[kind]}
	if kind == frame.Claim {
		m.verdict, listeners = m.judge(listenersOf, isOwn)
	}
	return m, listeners
}

// judge returns the verdict on a message whose sender has an address.
func (m message) judge(listenersOf func(netip.Addr) []*Listener, isOwn func(net.HardwareAddr) bool) (Verdict, []*Listener) {
	all := listenersOf(m.Sender)
	if len(all) == 0 {
		return VerdictOtherAddress, nil
	}
	if !IsStation(m.MAC) {
		return VerdictBadMAC, nil
	}
	var listeners []*Listener
	for _, l := range all {
		if !m.received.Before(l.since) {
			listeners = append(listeners, l)
		}
	}
	if len(listeners) == 0 {
		return VerdictStale, nil
	}
	if isOwn(m.MAC) {
		return VerdictOwn, nil
	}
	return VerdictClaim, listeners
}

// Tally counts received frames by verdict. The zero Tally is ready to use, also by several
// wires. It is safe for concurrent use.
type Tally [verdicts]atomic.Uint64

func (t *Tally) add(v Verdict) { t[v].Add(1) }

// Counts returns the number of frames of every verdict.
func (t *Tally) Counts() map[Verdict]uint64 {
	m := make(map[Verdict]uint64, len(t))
	for v := range t {
		m[Verdict(v)] = t[v].Load()
	}
	return m
}
