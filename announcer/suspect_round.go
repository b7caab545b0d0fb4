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
	// An owner that had the address in the last round gets ownedDelay to answer the probe, which saves the request after it.
	ownedDelay = minRound / 2

	// witnessDelay is how long a round waits for a host that was not silent before, until it asks a witness.
	witnessDelay = 2 * time.Millisecond

	// An unknown station may have the address too, so one round in broadcastRounds is also broadcast. Inconclusive rounds do not count.
	broadcastRounds = 4

	// recheckBurst is how many broadcasts a round of a recheck has, minRound apart.
	recheckBurst = 4

	// maxUnsent is how long Prove keeps trying when it can send no probe.
	maxUnsent = time.Second
)

// round probes the station once, within the budget. If the station is silent, the round first waits for a place in silentRounds,
// which limits how many such rounds run at once.
func (s *suspect) round(ctx context.Context) error {
	p := s.proof
	if s.rounds.silent() {
		select {
		case p.silentRounds <- struct{}{}:
			defer func() { <-p.silentRounds }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if s.rounds.ticket == 0 && p.capped() {
		s.rounds.ticket = p.sender.budget.Ticket()
	}
	res, err := p.sender.reserve(ctx, pace.Demand{Class: pace.ProofClass, Frames: s.nextFrames(), Ticket: s.rounds.ticket})
	if err != nil {
		return err
	}
	defer res.Release()
	if s.report() { // a late answer to the last round has cleared the station
		return nil
	}
	s.rounds.began = time.Now()
	s.ping()
	switch err := s.probe(ctx, res); {
	case err == nil:
		s.rounds.count, s.rounds.unsentSince = s.rounds.count+1, time.Time{}
		return s.ask(ctx, res)
	case errors.Is(err, pace.ErrOverBudget):
	case !errors.Is(err, ErrNotSent):
		return err
	case s.rounds.unsentSince.IsZero():
		s.rounds.unsentSince = time.Now()
	case time.Since(s.rounds.unsentSince) >= maxUnsent:
		return fmt.Errorf("probe for %s: %w", p.config.Addr, err)
	}
	s.rounds.quick = quickRounds // nothing was sent, so there is no reason to back off
	return sleep(ctx, answerWindow)
}

// nextFrames estimates the frames of the next round. A round that needs more is inconclusive if the budget has none left.
func (s *suspect) nextFrames() int {
	frames := 1
	if s.neighbor != nil {
		frames++
	}
	if s.extraTarget() != nil {
		frames++
	}
	if s.needsCopy() || s.needsFilterTest() {
		frames++
	}
	if s.rounds.silent() || s.rounds.count == 0 {
		frames += s.witnesses.frames()
	}
	return frames
}

// extraTarget returns where the next round sends a second probe, or nil. As a rule that is a broadcast, to find other
// stations. Broadcasts end at the first claim, because a switch may answer each of them.
func (s *suspect) extraTarget() net.HardwareAddr {
	p := s.proof
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case s.unknown(), s.rounds.hasAddress, s.rounds.toBroadcast > 0, s.needsCopy():
	case p.claims == 0:
		return frame.Broadcast
	case s.host.Addr.Is6() && s.progress.LetGo == 0: // the host may have lost its own address, and then hears only the multicast group
		return s.target()
	}
	return nil
}

// needsCopy reports whether a source filter drops the probes, so that each must be repeated from this host's own address.
// With IPv6 they come from that address anyway.
func (s *suspect) needsCopy() bool { return !s.unknown() && s.proof.sender.filter.drops() }

// reached reports whether a probe that was sent at a time has passed all source filters, as far as this Wire can tell.
// s.neighbor is not nil.
func (s *suspect) reached(sent time.Time) bool {
	sender, addr := s.proof.sender, s.proof.config.Addr
	return addr.Is6() || !sender.source(addr).IsValid() || sender.filter.reaches(s.host.Addr, sent)
}

// needsFilterTest reports whether the next round should find out if probes reach the station.
func (s *suspect) needsFilterTest() bool {
	n := s.neighbor
	if n == nil || s.reached(time.Now()) {
		return false
	}
	open, _ := s.proof.sender.filter.flushed(s.host.Addr, n.lastReply().flushed)
	return !open && !s.needsCopy() && (n.hasItsAddress() || s.answeredSince(s.proof.began))
}

// burst returns how many probes a round has.
func (s *suspect) burst() int {
	if s.unknown() && s.proof.config.Recheck && !s.proof.capped() {
		return recheckBurst
	}
	return 1
}

// probe sends the probes of one round. The judge counts them as one.
func (s *suspect) probe(ctx context.Context, res pace.Reservation) error {
	if to := s.extraTarget(); to != nil {
		if _, err := s.send(ctx, res, to, netip.Addr{}); err != nil {
			return err
		}
		s.rounds.toBroadcast = broadcastRounds
	}
	at, err := s.send(ctx, res, s.target(), s.host.Addr)
	for sent := 1; sent < s.burst() && err == nil; sent++ {
		_ = sleep(ctx, minRound) // send notices the end of ctx
		_, err = s.send(ctx, res, s.target(), s.host.Addr)
	}
	switch p := s.proof; {
	case err != nil:
	case s.needsFilterTest():
		err = p.sender.send(ctx, res, s.rank(), p.neighbors.filterTest(s.neighbor))
	case s.needsCopy():
		err = p.sender.sendCopy(ctx, res, s.rank(), s.target(), p.config.Addr, Nonce{})
	}
	if err == nil {
		s.rounds.began = at
		s.proof.locked(func() { s.facts.Probed(s.proof.at(at)) })
	}
	return err
}

// rank returns the rank of the probes at the pacer.
func (s *suspect) rank() int {
	if s.rounds.hasAddress {
		return ownedRank
	}
	return normalRank
}

// send sends one probe, and returns when the pacer let it go. host is the receiver's own address, or zero.
func (s *suspect) send(ctx context.Context, res pace.Reservation, to net.HardwareAddr, host netip.Addr) (at time.Time, err error) {
	p := s.proof
	err = p.sender.send(ctx, res, s.rank(), func(own net.HardwareAddr) frame.Frame {
		at = time.Now()
		if !IsStation(to) {
			p.locked(func() { p.broadcasts, p.broadcastAt = p.broadcasts+1, at })
		}
		return p.sender.protocol.Probe(to, own, p.config.Source, p.config.Addr, host)
	})
	return at, err
}

// ask follows a probe with requests to the station and to a witness, until the station answers or the window ends.
func (s *suspect) ask(ctx context.Context, res pace.Reservation) error {
	p, asked := s.proof, s.rounds.began
	if s.rounds.hasAddress && !s.pinger.unanswered && s.awaitAnswer(ctx, nil, time.Now().Add(ownedDelay+2*s.pinger.lag())) {
		return nil
	}
	var heard <-chan struct{}
	if s.neighbor != nil {
		r, err := p.neighbors.request(ctx, res, s.neighbor, normalRank)
		if transient(err) {
			return nil
		} else if err != nil {
			return err
		}
		heard, asked = r.heard, r.at
	}
	// A switch that limits the rate of ARP could drop each request to a silent host, and pass a later one to the
	// witness. So the witness is asked right after such a host.
	answered := !s.rounds.silent() && s.awaitAnswer(ctx, heard, asked.Add(witnessDelay))
	if !answered && s.kind != stranger {
		if err := s.witnesses.ask(ctx, res, asked); err != nil {
			return err
		}
	}
	if answered || s.awaitAnswer(ctx, heard, asked.Add(answerWindow)) {
		s.report()
		return nil
	}
	onTime := time.Since(asked) <= answerWindow+maxLate
	if s.reportAll(ctx) && onTime && (s.kind == stranger || !s.witnesses.exist()) {
		p.locked(s.facts.NoWitness)
	}
	return nil
}

// awaitAnswer reports whether the station claims the address until a time, or heard is closed. heard may be nil.
func (s *suspect) awaitAnswer(ctx context.Context, heard <-chan struct{}, until time.Time) bool {
	t := time.NewTimer(time.Until(until))
	defer t.Stop()
	for s.current().Claims == s.progress.Claims {
		select {
		case <-s.news:
		case <-heard:
			return true
		case <-t.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}
