package announcer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

const (
	// minRound is the time between the rounds of one host, so that one disturbance of the link does not swallow the
	// answers of several.
	minRound = time.Millisecond

	// ownedDelay is how long a round waits for an owner that still had the address, before it asks for its own address.
	ownedDelay = minRound / 2

	// witnessDelay is how long a round waits for a host that was not silent before, until it asks a witness.
	witnessDelay = 2 * time.Millisecond

	// One in broadcastRounds rounds is also broadcast.
	broadcastRounds = 4

	// recheckProbes is how many broadcasts a round of a recheck has, minRound apart. It counts as that many rounds.
	recheckProbes = 4

	// maxUnsent is how long Prove keeps trying when it can send no probe.
	maxUnsent = time.Second
)

// limitedRound runs one round within the budget. A silent suspect first acquires the silentRounds semaphore.
func (p *proof) limitedRound(ctx context.Context, s *suspect) (finding, error) {
	if s.silence.lasts {
		select {
		case p.silentRounds <- struct{}{}:
			defer func() { <-p.silentRounds }()
		case <-ctx.Done():
			return void, context.Cause(ctx)
		}
	}
	if s.ticket == 0 && p.sender.budget.Limited() {
		s.ticket = p.sender.budget.Ticket()
	}
	res, err := p.sender.reserve(ctx, pace.Demand{Lane: pace.ProofLane, Frames: s.nextFrames(), Ticket: s.ticket})
	if err != nil {
		return void, err
	}
	defer res.Release()
	if !s.silence.lasts { // else an answer since the last round may be a late one
		p.receiver.pollPings()
		s.ended, s.pingAnswers = time.Now(), s.pinger.count()
	}
	f, err := p.round(ctx, res, s)
	p.receiver.pollPings()
	s.silence.lasts = f != owned && f != released
	if s.silence.lasts {
		f = p.afterSilence(s, f)
	}
	if !s.silence.lasts || f == owned {
		s.silence.dropRounds()
	}
	return f, err
}

// afterSilence returns the finding of a round that had no answer of its own, given what else the host has answered.
//
// A late answer for its own address counts for the oldest open round. Any other answer shows that the host is slow, or
// that something drops ARP. Then its silence proves nothing until the address must have expired.
func (p *proof) afterSilence(s *suspect, f finding) finding {
	since, ended, pingAnswers := p.countsFrom(s), s.ended, s.pingAnswers
	s.ended, s.pingAnswers = time.Now(), s.pinger.count()
	if s.neighbor == nil {
		return f
	}
	r := s.neighbor.lastReply() // first, because an answer for the address arrives before it
	livesOn := s.pingAnswers > pingAnswers || s.neighbor.lastSeen().After(ended)
	switch {
	case p.hasAnswered(s):
		return owned
	case !r.at.Before(since) && s.silence.unreleased.close(r.asked):
		return released
	case !r.at.Before(ended), livesOn && s.ended.Before(p.deadline):
		s.evidence = evidence{released: s.evidence.released} // or windows with a lost ping would add up
		return void
	}
	return f
}

// countsFrom returns from when on an answer counts in the current round. Under a budget, a late one arrives between two.
func (p *proof) countsFrom(s *suspect) time.Time {
	if p.sender.budget.Limited() {
		return s.ended
	}
	return s.round
}

// round probes s once.
func (p *proof) round(ctx context.Context, res pace.Reservation, s *suspect) (finding, error) {
	s.round, s.silence.vouched = time.Now(), false
	if d := p.blocked(s); d > 0 {
		return void, sleep(ctx, d)
	}
	p.pingAddress(s)
	switch sent, err := p.probe(ctx, res, s); {
	case err != nil:
		return void, err
	case !sent:
		return void, sleep(ctx, answerWindow)
	}
	s.rounds++
	if s.has && !s.pinger.alarmed() {
		// An owner that still answers is not asked for its own address as well.
		if f, err := p.awaitAnswer(ctx, s, nil, time.Now().Add(ownedDelay)); f != pending || err != nil {
			return f, err
		}
	}
	if s.neighbor == nil {
		at := time.Now()
		if sent, err := p.repeatProbe(ctx, res, s); !sent {
			return void, err
		}
		return p.window(ctx, res, s, nil, at)
	}
	r, err := p.neighbors.request(ctx, res, s.neighbor, normalRank)
	switch {
	case err == nil:
		s.silence.unreleased.add(r.at)
		return p.window(ctx, res, s, r, r.at)
	case transient(err):
		return void, nil
	}
	return void, err
}

// repeatProbe sends the further probes of a round of a recheck, and sets s.probes. It stops at the first sign of a
// station. After rounds enough for a proof without a witness, a recheck goes on like any other proof.
func (p *proof) repeatProbe(ctx context.Context, res pace.Reservation, s *suspect) (sent bool, err error) {
	recheck := p.config.Recheck && s.unknown() && s.rounds <= loneWindows/recheckProbes && !p.sender.budget.Limited()
	for s.probes, sent = 1, true; recheck && sent && s.probes < recheckProbes; s.probes++ {
		if err := sleep(ctx, minRound); err != nil || p.blocked(s) > 0 {
			return false, err
		}
		sent, err = p.probe(ctx, res, s)
	}
	return sent, err
}

// blocked returns how long s must not be probed. An answer of an unconfirmed suspect means nothing while it may be one
// to a broadcast. So such a suspect waits for the last broadcast's window to end, and further broadcasts wait for it.
func (p *proof) blocked(s *suspect) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch at := time.Now().Add(-p.proxyLag(s)); {
	case s.kind == unconfirmed && p.broadcasting(at):
		return p.broadcastAt.Add(answerWindow).Sub(at)
	case s.unknown() && p.anyUnconfirmed():
		return answerWindow
	}
	return 0
}

// probe sends the probes of one round and reports whether all were sent.
func (p *proof) probe(ctx context.Context, res pace.Reservation, s *suspect) (sent bool, err error) {
	if p.broadcasts(s) {
		sent, err = p.send(ctx, res, s, s.broadcastTarget(), netip.Addr{})
		p.mu.Lock()
		p.broadcastAt = time.Now() // the frame may have waited for the pacer
		p.mu.Unlock()
		if !sent {
			s.sinceBroadcast = 0
		}
		if s.unknown() || !sent || err != nil {
			return sent, err
		}
	}
	return p.send(ctx, res, s, s.target(), s.host.Addr)
}

// broadcasts reports whether this round of s is also broadcast: the first one since it
// last had the address, and every fourth after that. Broadcasts end once s has answered, because
// some switches go on answering them in its name after it has released the address (RFC 9161).
func (p *proof) broadcasts(s *suspect) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	switch {
	case s.unknown():
	case s.has, s.kind == unconfirmed, p.anyUnconfirmed():
		return false
	case s.answers > 0 && (p.neighbors.family == IPv4 || s.evidence.released > 0):
		return false // with IPv6, a host without its own address answers only what is sent to the address's group
	case s.sinceBroadcast > 0 && s.sinceBroadcast < broadcastRounds:
		s.sinceBroadcast++
		return false
	case s.sinceBroadcast > 0 && s.wait == WaitsForWitness:
		return false // a switch's answer to the last one may be in the same queue as the witness's
	}
	s.sinceBroadcast = 1
	if !s.unknown() && !p.broadcastAt.IsZero() && now.Sub(p.broadcastAt) < minRound {
		return false // another suspect has just sent one
	}
	p.broadcastAt = now
	return true
}

// send sends one probe and reports whether it was sent. host is the receiver's own address, or zero. An error ends Prove.
func (p *proof) send(ctx context.Context, res pace.Reservation, s *suspect, to net.HardwareAddr, host netip.Addr) (sent bool, err error) {
	rank := normalRank
	if s.has {
		rank = ownedRank
	}
	err = p.sender.send(ctx, res, rank, func(own net.HardwareAddr) frame.Frame {
		return p.sender.protocol.Probe(to, own, p.config.Source, p.config.Addr, host)
	})
	now := time.Now()
	switch {
	case err == nil:
		s.unsentSince = time.Time{}
		return true, nil
	case errors.Is(err, pace.ErrOverBudget):
		return false, nil
	case !errors.Is(err, ErrNotSent):
		return false, err
	case s.unsentSince.IsZero():
		s.unsentSince = now
	case now.Sub(s.unsentSince) >= maxUnsent:
		return false, fmt.Errorf("probe for %s: %w", p.config.Addr, err)
	}
	return false, nil
}

// window waits for the answers to a round whose last frame was sent at the given time.
// r is nil if s was not asked for its own address.
func (p *proof) window(ctx context.Context, res pace.Reservation, s *suspect, r *request, at time.Time) (finding, error) {
	end := at.Add(answerWindow)
	// A switch that limits the rate of ARP could drop each request to a silent host, and pass a later one to the
	// witness. So the witness is asked right behind such a host.
	if !s.silence.lasts {
		if f, err := p.awaitAnswer(ctx, s, r, at.Add(witnessDelay)); f != pending || err != nil {
			return f, err
		}
	}
	kind := p.kindOf(s)
	if kind != stranger {
		s.silence.unwitnessed.add(at)
		if err := s.witnesses.ask(ctx, res, at); err != nil {
			return void, err
		}
	}
	if f, err := p.awaitAnswer(ctx, s, r, end); f != pending || err != nil {
		return f, err
	}
	late := time.Since(end) > maxLate
	read, err := p.receiver.awaitRead(ctx, end)
	if err != nil {
		return void, err
	}
	witness := s.witnesses.lastReply()
	s.silence.vouched = !witness.at.Before(p.countsFrom(s)) && s.silence.unwitnessed.close(witness.asked)
	switch {
	// After a pause of the process, an answer that came in time and the end of the
	// window are seen at once.
	case p.hasAnswered(s):
		return owned, nil
	case !read:
		return void, nil
	case s.silence.vouched:
		return witnessed, nil
	case !time.Now().Before(p.deadline): // even if late, as every window is in a process that is short of CPU
		return alone, nil
	case late:
		return void, nil
	case kind == stranger, !s.witnesses.exist():
		return alone, nil
	}
	return void, nil
}

// awaitAnswer waits for an answer of s, and returns pending if none has come until a time.
func (p *proof) awaitAnswer(ctx context.Context, s *suspect, r *request, until time.Time) (finding, error) {
	t := time.NewTimer(time.Until(until))
	defer t.Stop()
	var heard <-chan struct{}
	if r != nil {
		heard = r.heard
	}
	for {
		select {
		case <-heard:
		case <-s.news:
		case <-t.C:
			until = time.Time{}
		case <-ctx.Done():
			return void, context.Cause(ctx)
		}
		// The reader delivers frames in their order: an answer for the address that
		// came before the one of the host is known here. No timer matters, and no backlog.
		answered := r != nil && r.answered()
		switch {
		case p.hasAnswered(s):
			return owned, nil
		case answered:
			return released, nil
		case until.IsZero():
			return pending, nil
		}
	}
}

// hasAnswered reports whether s has answered for the address since the last call.
func (p *proof) hasAnswered(s *suspect) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	answered := s.answers > s.seen
	s.seen = s.answers
	if answered && s.host.Has(s.mac) {
		s.answeredBy = s.mac
	}
	return answered
}
