package announcer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// prove probes s until all suspects are proved not to have the address, or an error
// ends Prove. It is the goroutine of s.
func (p *proving) prove(ctx context.Context, s *suspect) error {
	defer p.setHas(s, false)
	s.witnesses = p.wire.newWitnesses(p.config.Witnesses, p.config.Source, s.host, p.suspected)
	if s.pinger != nil {
		p.wire.pingers.add(p.addr, s.pinger, func() {})
		defer p.wire.pingers.remove(p.addr, s.pinger)
	}
	for {
		f, err := p.inTurn(ctx, s)
		if err != nil {
			return err
		}
		if err := p.count(s, f); err != nil {
			return err
		}
		if by, ok := p.proves(s); ok && p.clear(s, by) {
			if finished, err := p.awaitOthers(ctx, s); finished || err != nil {
				return err
			}
		}
		if f == owned && !s.pinger.dropped() {
			err = p.awaitPingsEnd(ctx, s)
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
func (p *proving) count(s *suspect, f finding) error {
	s.lost += s.evidence.refutedBy(f)
	if f == owned && s.neighbor != nil && s.evidence.refutedBy(f) > 1 && !p.asksAll() {
		s.neighbor.misleads()
	}
	s.evidence.add(f)
	if f != void {
		p.setHas(s, f == owned)
	}
	unwitnessed := f == void && s.witnesses.exist() && !s.witnesses.answered(s.round)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case f == owned:
		s.wait = WaitsForRelease
	case unwitnessed:
		s.wait = WaitsForWitness
	case f != void:
		s.wait = WaitsForRounds
	}
	p.reportWait()
	if f == owned && (s.kind == stranger || !time.Now().Before(p.end)) {
		return &InUseError{Addr: p.addr, MAC: s.mac}
	}
	return nil
}

// setHas records whether s has the address.
func (p *proving) setHas(s *suspect, has bool) {
	switch {
	case has && !s.has:
		p.wire.owned.Add(1)
	case !has && s.has:
		p.wire.owned.Add(-1)
		if s.neighbor != nil {
			s.neighbor.letGo.Set(struct{}{})
		}
	}
	if s.has = has; has {
		s.sinceBroadcast = 0
	}
}

// proves reports whether the rounds so far prove that s does not have the address.
func (p *proving) proves(s *suspect) (ProofBy, bool) {
	switch p.kindOf(s) {
	case stranger:
		return ProvedBySilence, s.evidence.silent >= strangerWindows
	case lead:
		return ProvedBySilence, s.evidence.silent >= witnessedWindows
	}
	if s.neighbor != nil && s.neighbor.misledLately() {
		return 0, false
	}
	loss := p.wire.losses.loss(s.target(), time.Now())
	if p.wire.pings != nil {
		loss = arpLoss(loss, s.pinger.hint(), s.lost, s.rounds)
	}
	return s.evidence.proves(proofRounds(loss))
}

func (p *proving) kindOf(s *suspect) suspectKind {
	p.mu.Lock()
	defer p.mu.Unlock()
	return s.kind
}

// awaitOthers waits until all suspects are cleared, or s has answered again.
func (p *proving) awaitOthers(ctx context.Context, s *suspect) (finished bool, err error) {
	for {
		p.mu.Lock()
		cleared := s.cleared
		p.mu.Unlock()
		if !cleared {
			s.evidence = evidence{}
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
// the host lets any address go: a kernel removes all that expire at one moment.
func (p *proving) pause(ctx context.Context, s *suspect) error {
	if err := p.rest(ctx, s); err != nil {
		return err
	}
	var letGo <-chan struct{}
	if s.has && s.neighbor != nil {
		_, letGo = s.neighbor.letGo.Get()
	}
	if err := sleepUntil(ctx, s.round.Add(minRound), nil); err != nil || !s.has {
		return err
	}
	return sleepUntil(ctx, s.round.Add(p.wire.ownedSpacing()), letGo)
}

// ownedSpacing is the time between two frames for an address that its owner still has.
func (w *Wire) ownedSpacing() time.Duration {
	return time.Duration(w.owned.Load()) * time.Second / ownedRate
}

// unansweredRounds is how many rounds a second a silent host gets from a Wire that pings. Eight are a proof, unless
// timers are late or the witness is silent too.
const unansweredRounds = 10

// rest limits the ARP for a silent host that is the only suspect; the silence of several must be simultaneous.
func (p *proving) rest(ctx context.Context, s *suspect) error {
	p.mu.Lock()
	only := len(p.suspects) == 1
	p.mu.Unlock()
	if !s.silent || !only || s.pinger == nil || s.neighbor == nil || !s.witnesses.exist() {
		s.unanswered = 0
		return nil
	}
	if s.unanswered++; s.unanswered == 1 {
		s.restUntil = s.round.Add(time.Second)
	}
	if s.unanswered < unansweredRounds {
		return nil
	}
	s.unanswered = 0
	return sleepUntil(ctx, s.restUntil, s.news)
}

// sleep waits for d. It returns the cause of ctx if that ends first.
func sleep(ctx context.Context, d time.Duration) error {
	return sleepUntil(ctx, time.Now().Add(d), nil)
}

// sleepUntil waits until a time, or until woken. It returns the cause of ctx if that ends
// first.
func sleepUntil(ctx context.Context, end time.Time, woken <-chan struct{}) error {
	d := time.Until(end)
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-woken:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// inTurn probes s once, if it is silent as soon as few others are.
func (p *proving) inTurn(ctx context.Context, s *suspect) (finding, error) {
	if s.silent {
		select {
		case p.wire.silent <- struct{}{}:
			defer func() { <-p.wire.silent }()
		case <-ctx.Done():
			return void, context.Cause(ctx)
		}
	}
	ctx, end, err := p.reserveRound(ctx, s)
	if err != nil {
		return void, err
	}
	defer end()
	answers := s.pinger.count()
	f, err := p.round(ctx, s)
	if s.silent = f != owned && f != letGo; s.silent && p.livesOn(s, answers) {
		f, s.evidence = void, evidence{letGo: s.evidence.letGo} // or windows with a lost ping would add up
	}
	if f == owned || f == void {
		s.ticket = 0
	}
	return f, err
}

// livesOn reports whether a host that was silent in its round has answered something else meanwhile: a ping for the
// address, of which it had answered that many, or another caller. Then something drops ARP, and the silence proves
// nothing until the address must have expired.
func (p *proving) livesOn(s *suspect, answers int64) bool {
	if s.neighbor == nil || !time.Now().Before(p.end) {
		return false
	}
	return s.pinger.count() > answers || s.neighbor.lastSeen().After(s.round)
}

// round probes s once.
func (p *proving) round(ctx context.Context, s *suspect) (finding, error) {
	s.round = time.Now()
	if d := p.blocked(s); d > 0 {
		return void, sleep(ctx, d)
	}
	p.pingAddress(s)
	switch sent, err := p.probe(ctx, s); {
	case err != nil:
		return void, err
	case !sent:
		return void, sleep(ctx, answerWindow)
	}
	s.rounds++
	if s.has && !s.pinger.alarmed() {
		// An owner that still answers is not asked for its own address as well.
		if f, err := p.watch(ctx, s, nil, time.Now().Add(ownedDelay)); f != pending || err != nil {
			return f, err
		}
	}
	if s.neighbor == nil {
		return p.window(ctx, s, nil, time.Now())
	}
	e, err := p.wire.echo(ctx, s.neighbor, 0)
	switch {
	case err == nil:
		return p.window(ctx, s, e, e.at)
	case notAsked(err):
		return void, nil
	}
	return void, err
}

// blocked returns how long s must not be probed. As long as an answer of a lead may be
// one to a broadcast, it tells nothing; so as long as there are leads, nothing is
// broadcast.
func (p *proving) blocked(s *suspect) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch now := time.Now(); {
	case s.kind == lead && p.broadcasting(now):
		return p.broadcastAt.Add(answerWindow).Sub(now)
	case s.unknown() && p.leads():
		return answerWindow
	}
	return 0
}

// probe sends the probes of one round and reports whether all were sent.
func (p *proving) probe(ctx context.Context, s *suspect) (sent bool, err error) {
	if p.broadcasts(s) {
		sent, err = p.send(ctx, s, broadcast)
		p.mu.Lock()
		p.broadcastAt = time.Now() // the frame may have waited for its turn
		p.mu.Unlock()
		if !sent {
			s.sinceBroadcast = 0
		}
		if s.unknown() || !sent || err != nil {
			return sent, err
		}
	}
	return p.send(ctx, s, s.target())
}

// broadcasts reports whether this round of s is also broadcast: the first one since it
// last had the address, and every fourth after that. Once s has answered, everybody has been asked:
// some switches answer further broadcasts in its name, also when it has let the address go (RFC 9161).
func (p *proving) broadcasts(s *suspect) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	switch {
	case s.unknown():
	case s.has, s.kind == lead, p.leads():
		return false
	case s.answers > 0 && (p.wire.family == IPv4 || s.evidence.letGo > 0):
		return false // with IPv6, a host without its own address answers broadcasts only
	case s.sinceBroadcast > 0 && s.sinceBroadcast < broadcastRounds:
		s.sinceBroadcast++
		return false
	}
	s.sinceBroadcast = 1
	if !s.unknown() && !p.broadcastAt.IsZero() && now.Sub(p.broadcastAt) < minRound {
		return false // the one of another suspect serves
	}
	p.broadcastAt = now
	return true
}

// send sends one probe and reports whether it was sent. An error ends Prove.
func (p *proving) send(ctx context.Context, s *suspect, to net.HardwareAddr) (sent bool, err error) {
	ordinal := 0
	if s.has {
		ordinal = ownedOrdinal
	}
	err = p.wire.transmit(ctx, ordinal, func(own net.HardwareAddr) Outbound {
		return p.wire.protocol.probe(to, own, p.config.Source, p.addr, s.host.Addr)
	})
	now := time.Now()
	switch {
	case err == nil:
		s.unsentSince = time.Time{}
		return true, nil
	case errors.Is(err, errOverBudget):
		return false, nil
	case !errors.Is(err, ErrNotSent):
		return false, err
	case s.unsentSince.IsZero():
		s.unsentSince = now
	case now.Sub(s.unsentSince) >= maxUnsent:
		return false, fmt.Errorf("probe for %s: %w", p.addr, err)
	}
	return false, nil
}

// window waits for the answers to a round whose last frame was sent at the given time.
// e is nil if s was not asked for its own address.
func (p *proving) window(ctx context.Context, s *suspect, e *echo, at time.Time) (finding, error) {
	end := at.Add(answerWindow)
	// A switch that limits the rate of ARP could drop each request to a silent host, and pass a later one to the
	// witness. So the witness is asked right behind such a host.
	if !s.silent {
		if f, err := p.watch(ctx, s, e, at.Add(witnessDelay)); f != pending || err != nil {
			return f, err
		}
	}
	kind := p.kindOf(s)
	if kind != stranger {
		if err := s.witnesses.ask(ctx, at); err != nil {
			return void, err
		}
	}
	if f, err := p.watch(ctx, s, e, end); f != pending || err != nil {
		return f, err
	}
	late := time.Since(end) > maxLate
	read, err := p.wire.awaitRead(ctx, end)
	if err != nil {
		return void, err
	}
	switch {
	// After a pause of the process, an answer that came in time and the end of the
	// window are seen at once.
	case p.hasAnswered(s):
		return owned, nil
	case !read:
		return void, nil
	case late && kind != stranger && s.witnesses.answered(at):
		return witnessedLate, nil
	case late:
		return void, nil
	case kind == stranger:
		return alone, nil
	case s.witnesses.answered(at):
		return witnessed, nil
	case !s.witnesses.exist(), !time.Now().Before(p.end):
		return alone, nil
	}
	return void, nil
}

// watch waits for an answer until a time, when it returns pending.
func (p *proving) watch(ctx context.Context, s *suspect, e *echo, until time.Time) (finding, error) {
	t := time.NewTimer(time.Until(until))
	defer t.Stop()
	var heard <-chan struct{}
	if e != nil {
		heard = e.heard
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
		answered := e != nil && e.answered()
		switch {
		case p.hasAnswered(s):
			return owned, nil
		case answered:
			return letGo, nil
		case until.IsZero():
			return pending, nil
		}
	}
}

// hasAnswered reports whether s has answered for the address since the last call.
func (p *proving) hasAnswered(s *suspect) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	answered := s.answers > s.seen
	if s.seen = s.answers; answered && s.host.Has(s.mac) {
		s.by = s.mac
	}
	return answered
}
