package announcer

import (
	"context"
	"time"
)

// cappedStrangerPause is the time between two rounds under a budget, while a station that is no known owner answers for
// the address. It will hardly let go, and other proofs need the frames.
const cappedStrangerPause = 2 * time.Second

// follow probes s until all suspects are proved not to have the address, or an error
// ends Prove. It is the goroutine of s.
func (p *proof) follow(ctx context.Context, s *suspect) error {
	defer p.setHas(s, false)
	s.witnesses = newWitnesses(p.neighbors, p.config.Witnesses, p.config.Source, s.host, p.suspected)
	s.witnesses.otherWires = p.config.Others
	if s.pinger != nil {
		p.neighbors.pingers.add(p.config.Addr, s.pinger, nil)
		defer p.neighbors.pingers.remove(p.config.Addr, s.pinger)
	}
	if s.pinger != nil && p.sender.budget.Limited() { // the first round may come too late to see the pings end
		if err := p.awaitPingsEnd(ctx, s, time.Now().Add(2*steadyAfter)); err != nil {
			return err
		}
		s.pinger.alarm = false // ARP has not said yet that the address should answer
	}
	for {
		f, err := p.limitedRound(ctx, s)
		if err != nil {
			return err
		}
		if err := p.count(s, f); err != nil {
			return err
		}
		if by, ok := p.proves(s); ok && (by == ProvedByAnswer || !time.Now().Before(p.outwaited(s))) && p.clear(s, by) {
			if finished, err := p.awaitOthers(ctx, s); finished || err != nil {
				return err
			}
		}
		if f == owned && !s.pinger.dropped() {
			due := s.round.Add(max(ownedPause, leastPings*p.ownedSpacing()))
			err = p.awaitPingsEnd(ctx, s, due)
		} else {
			err = p.pause(ctx, s)
		}
		if err != nil {
			return err
		}
	}
}

// count counts the finding of a round. It returns an InUseError if s has had the
// address for too long.
func (p *proof) count(s *suspect, f finding) error {
	if s.evidence.silent == 0 {
		s.silence.begin(s.round, s.neighbor != nil)
	}
	s.silence.noteHeard(s.witnesses.lastHeard(s.host))
	refuted := s.evidence.refutedBy(f)
	s.lost += refuted
	s.evidence.add(f)
	for range s.probes - 1 {
		s.evidence.add(f)
	}
	if f != void {
		p.setHas(s, f == owned)
	}
	unwitnessed := f == void && s.witnesses.exist() && !s.silence.vouched
	p.mu.Lock()
	defer p.mu.Unlock()
	s.answering.add(s.round, f == owned && p.inUse, s.pinger.lastAnswer())
	// The rounds within the first round trip are silent without any loss.
	if f == owned && s.neighbor != nil && refuted > 1 && s.round.Sub(p.began) > s.roundTrip && !p.broadcasting(time.Now()) {
		s.neighbor.distrust()
	}
	switch {
	case f == owned:
		s.wait = WaitsForRelease
	case unwitnessed:
		s.wait = WaitsForWitness
	case f != void:
		s.wait = WaitsForRounds
	}
	if p.reportWait() == WaitsForRelease || f == void {
		s.ticket = 0 // the proof cannot end soon
	}
	if f == owned && (s.kind == stranger || !time.Now().Before(p.deadline)) {
		return &InUseError{Addr: p.config.Addr, MAC: s.mac}
	}
	return nil
}

// setHas records whether s has the address.
func (p *proof) setHas(s *suspect, has bool) {
	switch {
	case has && !s.has:
		p.owned.Add(1)
	case !has && s.has:
		p.owned.Add(-1)
		if s.neighbor != nil {
			s.neighbor.released.Set(struct{}{})
		}
	}
	s.has = has
	if has {
		s.sinceBroadcast = 0
	}
}

// proves reports whether the rounds so far are enough to prove that s does not have the address.
func (p *proof) proves(s *suspect) (ProofBy, bool) {
	switch p.kindOf(s) {
	case stranger:
		return ProvedBySilence, s.evidence.silent >= strangerWindows
	case unconfirmed:
		return ProvedBySilence, s.evidence.silent >= witnessedWindows
	}
	if s.neighbor != nil && !s.neighbor.trusted() {
		return 0, false
	}
	loss := p.neighbors.losses.loss(s.target(), time.Now())
	if p.sender.canPing() {
		loss = arpLoss(loss, s.pinger.hint(), s.lost, s.rounds)
	}
	return s.evidence.proves(proofRounds(loss))
}

func (p *proof) kindOf(s *suspect) suspectKind {
	p.mu.Lock()
	defer p.mu.Unlock()
	return s.kind
}

// awaitOthers waits until all suspects are cleared, or s has answered again.
func (p *proof) awaitOthers(ctx context.Context, s *suspect) (finished bool, err error) {
	for {
		p.mu.Lock()
		cleared := s.cleared
		p.mu.Unlock()
		if !cleared {
			s.evidence = evidence{}
			s.silence.dropRounds()
			return false, nil
		}
		select {
		case <-s.news:
		case <-p.done:
			return true, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// pause waits until the next round may begin. While s has the address, its rounds are
// further apart if there are many such addresses, but the next one begins at once when
// the host releases any address: a kernel removes all that expire at one moment.
func (p *proof) pause(ctx context.Context, s *suspect) error {
	if p.sender.budget.Limited() && p.strangerAnswers() {
		return sleepUntil(ctx, s.round.Add(cappedStrangerPause), nil)
	}
	// A round counts one answer, so of two rounds within a round trip one would seem lost, and raise the number of rounds.
	if p.sender.budget.Limited() && s.silence.lasts && s.answeredSince(p.began) {
		if err := sleepUntil(ctx, s.round.Add(min(s.neighbor.answerTime(), maxAnswer)), nil); err != nil {
			return err
		}
	}
	if err := p.throttle(ctx, s); err != nil {
		return err
	}
	var released <-chan struct{}
	if s.has && s.neighbor != nil {
		_, released = s.neighbor.released.Get()
	}
	if err := sleepUntil(ctx, s.round.Add(minRound), nil); err != nil || !s.has {
		return err
	}
	return sleepUntil(ctx, s.round.Add(p.ownedSpacing()), released)
}
