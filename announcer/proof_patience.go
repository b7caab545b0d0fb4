package announcer

import (
	"context"
	"slices"
	"time"
)

const (
	// UnmeasuredSilence is how long a previous owner must be silent if no host check measures its round trip. A witness's
	// answer says nothing about the path to the owner.
	UnmeasuredSilence = 500 * time.Millisecond

	// maxPatience is below maxSilence, or two slow suspects would outdate each other's silence for ever.
	maxPatience = maxSilence * 9 / 10

	// maxUnansweredRounds is how many rounds without evidence a silent host gets in a second, from a Wire that pings.
	maxUnansweredRounds = 10
)

// gauge sets the round trip of a previous owner, and how long it must be silent, whatever the number of rounds. An unknown
// host may be any of those that are measured.
func (p *proof) gauge(s *suspect) {
	timed := p.timed(func(o Host) bool { return s.unknown() || slices.ContainsFunc(o.MACs, s.host.Has) })
	for _, n := range timed {
		roundTrip, _ := n.roundTrip()
		s.roundTrip = max(s.roundTrip, roundTrip)
		if !s.unknown() {
			s.blindFor = max(s.blindFor, n.blindFor())
		}
	}
	s.patience = min(2*s.roundTrip, maxPatience)
	if len(timed) == 0 && !s.unknown() {
		s.patience = UnmeasuredSilence
	}
}

// timed is [neighbors.timed] for all wires, because a host of both families is checked in one.
func (p *proof) timed(matches func(Host) bool) []*neighbor {
	timed := p.neighbors.timed(matches)
	if p.config.Others != nil {
		for _, w := range p.config.Others() {
			timed = append(timed, w.neighbors.timed(matches)...)
		}
	}
	return timed
}

// gaugeSegment sets the longest round trip of the witnesses and the checked hosts.
func (p *proof) gaugeSegment() {
	witnesses := p.neighbors.witnesses(p.config.Witnesses, p.config.Source).all()
	for _, n := range append(witnesses, p.timed(func(Host) bool { return true })...) {
		p.farthest = max(p.farthest, n.answerTime())
	}
}

// outwaited returns when the silence of s will have lasted long enough. If a host falls silent during the proof, its queue
// may have filled since it was measured.
func (p *proof) outwaited(s *suspect) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.kind == unconfirmed { // its own answer may be as late as the one that was doubted
		return s.silence.since.Add(p.proxyLag(s) + 2*answerWindow)
	}
	if s.neighbor != nil && (p.inUse && s.answers > 0 || s.neighbor.lastSeen().After(p.began) || s.silence.drowned) {
		return s.silence.since.Add(max(s.patience, UnmeasuredSilence))
	}
	return later(s.silence.since.Add(s.patience), p.began.Add(s.blindFor))
}

// throttle limits the ARP for a silent host. After enough rounds, only one more follows at the end of the silence. Rounds
// in vain are limited only for a single suspect, because the silence of several must be simultaneous.
func (p *proof) throttle(ctx context.Context, s *suspect) error {
	p.mu.Lock()
	only := len(p.suspects) == 1
	p.mu.Unlock()
	_, enough := p.proves(s)
	switch slow := s.answeredSince(later(p.began, time.Now().Add(-maxAnswer))); {
	case !s.silence.lasts, slow, enough && s.silence.drowned:
	case enough:
		return p.rest(ctx, s, p.outwaited(s).Add(-answerWindow), false)
	case only && s.pinger != nil && s.neighbor != nil && s.witnesses.exist():
		until, exhausted := s.silence.spend(s.round, maxUnansweredRounds+min(s.evidence.witnessed, witnessedWindows))
		if !exhausted {
			return nil
		}
		return p.rest(ctx, s, until, !s.silence.vouched)
	}
	s.silence.spent = 0
	return nil
}

// rest sends nothing until a time, or until a late answer of s arrives, or of a witness if that is awaited.
func (p *proof) rest(ctx context.Context, s *suspect, until time.Time, awaitsWitness bool) error {
	s.silence.unreleased = nil // they may be lost, and the host may answer other callers meanwhile
	for began, over := time.Now(), time.After(time.Until(until)); ; {
		_, answered := p.neighbors.answered.Get()
		if s.answeredSince(began) || awaitsWitness && s.witnesses.answered(began) {
			return nil
		}
		select {
		case <-answered:
		case <-s.news:
			return nil
		case <-over:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
