package vip

import (
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/hostwatch"
	"github.com/consul-vip/consul-vip/internal/agent/link"
)

// oldSilence is how long after a proof a bind may go ahead without checking the silence again. If one of several previous owners was
// silent, all are listed, even a live one that has released the address. Its frames would otherwise always force a second proof.
const oldSilence = 100 * time.Millisecond

// silence is the evidence that previous owners are dead: a verdict of the host check, or a proof that they did not answer. The
// bind checks it again, because a partition may heal during a wait for Consul. The zero value is never broken.
type silence struct {
	hosts   []announcer.Host
	since   time.Time
	verdict *hostwatch.Dead // nil for a proof
}

// heard reports whether one of the hosts has sent a frame since.
func (s silence) heard(wire link.Wire) bool { return s.anyMAC(wire.ReceivedSince, s.since) }

// broken reports whether one of the hosts may be back. A verdict is valid only while its latest miss is recent. If this host has
// failed to send a frame since that miss, the silence proves nothing.
func (s silence) broken(wire link.Wire) bool {
	if s.verdict == nil {
		return time.Since(s.since) >= oldSilence && s.anyMAC(wire.HeardSince, s.since)
	}
	miss, _ := s.verdict.Silent.Get()
	return s.heard(wire) || s.anyMAC(wire.HeardSince, miss.At) || time.Now().After(miss.Until)
}

func (s silence) anyMAC(heardSince func(net.HardwareAddr, time.Time) bool, t time.Time) bool {
	return slices.ContainsFunc(s.hosts, func(h announcer.Host) bool {
		return slices.ContainsFunc(h.MACs, func(mac net.HardwareAddr) bool { return heardSince(mac, t) })
	})
}
