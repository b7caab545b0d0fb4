package announcer

import (
	"bytes"
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/evidence"
)

const (
	// UnmeasuredSilence is how long a previous owner must be silent, unless a longer round trip is measured on the segment
	// or [ProofConfig.Pause] asks for more. One half allows for a stalled host, the other for an answer on a congested link.
	UnmeasuredSilence = 500 * time.Millisecond

	// longestSilence limits what a long round trip adds.
	longestSilence = 900 * time.Millisecond

	// silentProbes is how many probes a silence needs, if a witness confirms them.
	silentProbes = 8
)

// termsFor returns how long and how often to probe, so that an owner that only stalls is not taken for gone.
func termsFor(roundTrip, stall time.Duration) evidence.Terms {
	roundTrip = min(roundTrip, longestSilence/2)
	return evidence.Terms{
		Probes: silentProbes,
		Pause:  max(UnmeasuredSilence/2, max(stall, 0)+roundTrip),
		Answer: max(UnmeasuredSilence/2-answerWindow, roundTrip), // the last probe is sent one answerWindow after the pause
	}
}

// open tells the judge what to assume and whom to suspect: the owners and the strangers, or else one unknown station.
func (p *proof) open() {
	c, family, checked := p.config, p.neighbors.family, p.checkedHosts()
	for _, n := range append(p.neighbors.witnesses(c.Witnesses, c.Source).all(), checked...) {
		took, at := n.timedAnswer()
		p.roundTrip, p.measured = max(p.roundTrip, took), p.measured || !at.IsZero()
	}
	p.judge = evidence.Judge{Terms: termsFor(p.roundTrip, c.Pause), Expiry: c.Timeout, Distinct: family == IPv6 && family.has(c.Source)}
	for _, h := range c.Owners {
		p.add(owner, Host{Addr: h.Addr.Unmap(), MACs: p.foreign(h.MACs)})
	}
	for _, mac := range p.foreign(c.Strangers) {
		p.add(stranger, Host{MACs: []net.HardwareAddr{mac}})
	}
	if len(p.suspects) == 0 {
		p.add(owner, Host{})
	}
	for _, s := range p.suspects {
		var macs []string
		for _, mac := range s.host.MACs {
			macs = append(macs, string(mac))
		}
		s.facts = p.judge.Add(macs, p.firstTerms(s, checked))
	}
}

// firstTerms returns the terms for a suspect that stays silent. They are shorter if it is unlikely to have the address,
// or if a host check has already waited for it.
//
// TestAnOwnerThatStallsIsNotSilent, TestHowLongASilenceLasts and TestRecheck check the terms.
func (p *proof) firstTerms(s *suspect, checked []*neighbor) evidence.Terms {
	short := min(max(answerWindow, 2*p.roundTrip), longestSilence)
	if !p.measured {
		short = p.judge.Terms.Answer
	}
	switch {
	case s.kind == stranger:
		return evidence.Terms{Probes: 1, Answer: short}
	case s.unknown() && p.config.Recheck:
		return evidence.Terms{Probes: silentProbes / s.burst(), Answer: short}
	case s.unknown(): // a long pause would delay each first start; see docs/internals/rare-cases.md#a-pause-of-an-unknown-owner
		return termsFor(p.roundTrip, 0)
	}
	var waited time.Duration
	for _, n := range checked {
		if slices.ContainsFunc(n.host.MACs, s.host.Has) {
			waited = max(waited, n.askedInVain(s.witnesses.lastHeard(s.host)))
		}
	}
	return termsFor(p.roundTrip, p.config.Pause-waited)
}

// checkedHosts is [neighbors.checked] for all wires, because a dual-stack host is checked in only one family.
func (p *proof) checkedHosts() []*neighbor {
	all := p.neighbors.checked()
	if p.config.Others != nil {
		for _, w := range p.config.Others() {
			all = append(all, w.neighbors.checked()...)
		}
	}
	return all
}

// foreign returns the MACs of other stations. A probe to a MAC of this host would prove nothing, so an owner without
// another MAC is unknown, and is probed by broadcast.
func (p *proof) foreign(macs []net.HardwareAddr) (others []net.HardwareAddr) {
	for _, mac := range macs {
		if IsStation(mac) && !p.sender.own.mayBeOwn(mac) {
			others = append(others, bytes.Clone(mac))
		}
	}
	return others
}
