package announcer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/evidence"
	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// suspectKind says why a station may have the address.
type suspectKind int

const (
	owner    suspectKind = iota // it had the address
	stranger                    // it claimed the address before the proof, and its next answer ends the proof
	unlisted                    // it claimed the address during the proof, or a switch did in its name
)

// A suspect probes one station that may have the address, and reports to the evidence.Judge of its proof. Each suspect has a
// goroutine.
type suspect struct {
	proof    *proof
	kind     suspectKind
	host     Host      // without the MACs of this host; if no MAC remains, the station is unknown
	neighbor *neighbor // nil if the station cannot be asked for its own address
	pinger   *pinger
	news     latest.Wake // wakes the goroutine of a resting suspect when a claim may mean that it is not cleared after all

	// Guarded by proof.mu.
	facts      *evidence.Suspect
	wait       ProofWait // what the proof still needed from this station after its last round
	hadAddress bool      // the station is a previous owner, or has itself answered for the address
	resting    bool      // the station is cleared, and is not probed while the proof waits for other suspects

	// The goroutine of the suspect owns all following fields.
	witnesses *witnesses
	progress  evidence.Progress // how far the evidence against the station had come after its last round
	rounds    roundHistory
}

// add adds a suspect, whose facts the caller sets. p.mu is locked, or no other goroutine has p yet.
func (p *proof) add(kind suspectKind, h Host) *suspect {
	c := p.config
	family := p.neighbors.family
	s := &suspect{proof: p, kind: kind, host: h, hadAddress: kind == owner, news: latest.NewWake()}
	s.witnesses = newWitnesses(p.neighbors, c.Witnesses, c.Source, h, s.excludes)
	s.witnesses.otherWires = c.Others
	named := kind == owner && !s.unknown() && family.has(c.Source)
	if named && family.has(h.Addr) {
		s.neighbor = p.neighbors.of(h, c.Source)
	}
	s.pinger = p.neighbors.newPinger(h)
	s.pinger.off = !named || !p.sender.canPing()
	p.suspects = append(p.suspects, s)
	p.added.Set()
	return s
}

func (s *suspect) unknown() bool { return len(s.host.MACs) == 0 }

// target returns the MAC to send probes to.
func (s *suspect) target() net.HardwareAddr {
	if s.unknown() {
		return frame.Broadcast
	}
	return net.HardwareAddr(s.progress.Target)
}

// excludes reports whether a MAC cannot be a witness for s. That is true of the suspect's own MACs, and of the MACs of another
// previous owner that has not let go. Such an owner may be dead, and the proof would wait for its answer in vain.
func (s *suspect) excludes(mac net.HardwareAddr) bool {
	s.proof.mu.Lock()
	defer s.proof.mu.Unlock()
	return s.host.Has(mac) || slices.ContainsFunc(s.proof.suspects, func(o *suspect) bool {
		reason, _ := o.facts.Cleared()
		return o.hadAddress && o.host.Has(mac) && reason != evidence.LetGo
	})
}

// follow probes the station in rounds until ctx ends or a round fails. Its error ends the whole proof.
func (s *suspect) follow(ctx context.Context) error {
	p := s.proof
	defer s.setHasAddress(false)
	s.progress = s.current()
	if !s.pinger.off {
		defer p.neighbors.countAnswers(p.config.Addr, s.pinger)()
	}
	// Under max_arp_rate the first round may wait long for its frames. Ping now, while the owner may still have the address.
	if !s.pinger.off && p.capped() {
		s.awaitPingsEnd(ctx, time.Now().Add(2*steadyAfter))
		// If the answers to these pings have stopped, that must not count as a false alarm (see maxFalseAlarms), because no
		// probe has been sent yet.
		s.pinger.unanswered = false
	}
	for ctx.Err() == nil {
		if err := s.round(ctx); err != nil {
			return err
		}
		s.awaitLateAnswer(ctx)
		f := s.conclude()
		if !p.settle(s) {
			s.pause(ctx, f)
		}
		for p.settle(s) && ctx.Err() == nil {
			s.progress = s.current()
			select {
			case <-s.news:
			case <-ctx.Done():
			}
		}
	}
	return context.Cause(ctx)
}

// current returns how far the evidence against the station has come. It locks proof.mu.
func (s *suspect) current() evidence.Progress {
	s.proof.mu.Lock()
	defer s.proof.mu.Unlock()
	return s.facts.Progress()
}

// report tells the judge of the latest frames of the station and of the witnesses, and reports whether that clears the
// station. The judge needs each claim before any later frame, and the reader has already told it of all claims that preceded
// these frames.
func (s *suspect) report() (cleared bool) {
	p := s.proof
	if n := s.neighbor; n != nil {
		own := n.lastReply()
		echoed := later(n.lastSeen(), s.pinger.timed().measured)
		heard := s.witnesses.lastHeard(s.host)
		trusted := n.trustedFrom()
		needed := s.neededAnswers()
		if !s.reached(own.flushed) {
			// A source filter may have dropped the probe for the floating address. So the station's answer for its own address
			// only shows that it lives, and not that it has let go.
			own.flushed = time.Time{}
		}
		p.locked(func() {
			s.facts.Distrust(p.at(trusted))
			s.facts.Answered(p.at(own.flushed), p.at(own.at), needed)
			s.facts.Echoed(p.at(echoed))
			s.facts.Heard(p.at(heard))
		})
	}
	witness := s.witnesses.lastReply()
	p.locked(func() {
		s.facts.Witnessed(p.at(witness.flushed), p.at(witness.at))
		_, cleared = s.facts.Cleared()
	})
	return cleared
}

// reportAll waits until the frames that have arrived are read, and then calls report. It returns false if the reader is still
// behind: a claim may then wait unread.
func (s *suspect) reportAll(ctx context.Context) (read bool) {
	p := s.proof
	now := time.Now()
	read, _ = p.receiver.awaitRead(ctx, now)
	s.report()
	if read {
		p.locked(func() { s.facts.Read(p.at(now)) })
	}
	return read
}

// neededAnswers returns how many rounds must show that the station has let go. A lossy link needs more.
func (s *suspect) neededAnswers() int {
	loss := s.proof.neighbors.losses.loss(s.target(), time.Now())
	if !s.pinger.off {
		loss = arpLoss(loss, s.pinger.hint(), s.rounds.lost+s.refutedBy(released), s.rounds.count)
	}
	return proofRounds(loss)
}

// refutedBy returns how many earlier rounds are contradicted by f, the finding of the latest round. Each of these rounds must
// have lost a frame, so the number shows how lossy the link is.
func (s *suspect) refutedBy(f finding) (lost int) {
	p := s.proof
	unanswered := s.overdueProbes()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case f == released: // the station lives, so it should not have been silent
		return unanswered
	// A station that still has the address should neither have been silent nor have seemed to let go.
	case f == owned && !p.switchMayHaveClaimed():
		return unanswered + s.progress.LetGo
	}
	return 0
}

// overdueProbes returns the number of probes in the station's current silence. It returns 0 if the silence has lasted for two
// round trips at most, because the answers may only be late.
func (s *suspect) overdueProbes() int {
	if s.rounds.silent() && time.Since(s.rounds.silentSince) > 2*max(s.proof.roundTrip, s.pinger.lag()) {
		return s.progress.Silent
	}
	return 0
}

// switchMayHaveClaimed reports whether the claim of the last round may be a switch's answer to a broadcast. p.mu is locked.
func (p *proof) switchMayHaveClaimed() bool {
	if p.judge.Distinct && !p.result.Answered { // with IPv6 a station's own answer looks different, and none has arrived
		return true
	}
	return time.Since(p.broadcastAt) < answerWindow+p.roundTrip
}

// conclude returns what the last round has shown, and records it in the history of the rounds and in the result of the proof.
func (s *suspect) conclude() finding {
	p := s.proof
	now := s.current()
	f := findingOf(s.progress, now)
	lost := s.refutedBy(f)
	// If several probes in a row were lost, as behind a limit on the rate of ARP, missing answers prove nothing for a while.
	if f == owned && lost > 1 && s.neighbor != nil {
		s.neighbor.distrust()
	}
	s.progress = now
	s.rounds.add(f, lost)
	if f != inconclusive {
		s.setHasAddress(f == owned)
	}
	unwitnessed := f == inconclusive && s.witnesses.exist() && !s.witnesses.answered(s.rounds.began)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.noteRound(s, f)
	switch {
	case f == owned:
		s.wait = WaitsForRelease
	case unwitnessed:
		s.wait = WaitsForWitness
	case f != inconclusive:
		s.wait = WaitsForRounds
	}
	if p.reportWait() == WaitsForRelease || f == inconclusive {
		s.rounds.ticket = 0 // this proof cannot end soon, so let others use the budget first
	}
	return f
}

// setHasAddress records whether the station has the address, and keeps the prover's count of such suspects. When the station
// stops answering, it wakes the other proofs that wait for the same host.
func (s *suspect) setHasAddress(has bool) {
	switch {
	case has && !s.rounds.hasAddress:
		s.proof.owned.Add(1)
	case !has && s.rounds.hasAddress:
		s.proof.owned.Add(-1)
		if s.neighbor != nil {
			s.neighbor.released.Set(struct{}{})
		}
	}
	s.rounds.hasAddress = has
}

const (
	// An owner that had the address in the last round gets ownedDelay to answer the probe. If it answers in that time, the
	// round need not send the request for the owner's own address.
	ownedDelay = minRound / 2

	// witnessDelay is how long a round waits for the host's answer before it asks a witness, unless the host was already
	// silent.
	witnessDelay = 2 * time.Millisecond

	// A station other than the suspects may have the address too, so one round in broadcastRounds also sends a broadcast probe.
	// Rounds that add no evidence do not count.
	broadcastRounds = 4

	// recheckBurst is how many broadcasts each round sends, minRound apart, with [ProofConfig.Recheck].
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
		s.rounds.count++
		s.rounds.unsentSince = time.Time{}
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

// extraTarget returns the MAC to which the next round sends a second probe, or nil. Usually the second probe is a broadcast,
// which finds other stations. Broadcasts end at the first claim, because a switch may answer each of them.
func (s *suspect) extraTarget() net.HardwareAddr {
	p := s.proof
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case s.unknown(), s.rounds.hasAddress, s.rounds.toBroadcast > 0, s.needsCopy():
	case p.claims == 0:
		return frame.Broadcast
	// The usual IPv6 probe goes to the host's own address. A host that has lost that address hears only this second probe,
	// which goes to the multicast group.
	case s.host.Addr.Is6() && s.progress.LetGo == 0:
		return s.target()
	}
	return nil
}

// needsCopy reports whether a source filter drops the probes, so that each must be repeated from this host's own address. With
// IPv6 the probes come from that address anyway.
func (s *suspect) needsCopy() bool { return !s.unknown() && s.proof.sender.filter.drops() }

// reached reports whether a probe that was sent at a time has passed all source filters, as far as this Wire can tell.
// s.neighbor must not be nil.
func (s *suspect) reached(sent time.Time) bool {
	sender := s.proof.sender
	addr := s.proof.config.Addr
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

// rank returns the priority of this suspect's probes among the frames that wait to be sent. The lowest rank goes first.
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
			p.locked(func() {
				p.broadcasts++
				p.broadcastAt = at
			})
		}
		return p.sender.protocol.Probe(to, own, p.config.Source, p.config.Addr, host)
	})
	return at, err
}

// ask follows a probe with requests to the station and to a witness, and waits until the station answers or answerWindow is
// over.
func (s *suspect) ask(ctx context.Context, res pace.Reservation) error {
	p := s.proof
	asked := s.rounds.began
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
		heard = r.heard
		asked = r.at
	}
	// A switch that limits the rate of ARP could drop each request to a host, and pass a later request to the witness. The
	// host would then seem to be gone. So if the host was silent in the last round, the witness is asked right after it.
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

// awaitAnswer waits until the station claims the address or heard is closed, and reports whether either happened before until.
// heard may be nil.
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

const (
	// minRound is the time between the rounds of one host, so that one disturbance of the link does not swallow the
	// answers of several.
	minRound = time.Millisecond

	// maxRound is the longest time between the rounds of a silent host. It keeps a long wait at 30 frames a second.
	maxRound = 100 * time.Millisecond

	// A station that keeps answering is asked slowFactor times less often. Its answers may go on for a whole session_ttl.
	slowFactor = 20

	// After an answer, quickRounds silent rounds follow without a pause, so that one lost frame does not slow the proof.
	quickRounds = 3

	// cappedStrangerPause is the time between two rounds under a budget, while a station that is no known owner answers for
	// the address. Such a station is unlikely to let go, and other proofs need the frames.
	cappedStrangerPause = 2 * time.Second
)

// A finding is what a round has added to the evidence.
type finding int

const (
	inconclusive finding = iota // the round has added no evidence
	owned                       // the station has claimed the address
	released                    // the station has answered for its own address only
	silent                      // the station has not answered, and the probe counts towards a silence
)

func findingOf(before, after evidence.Progress) finding {
	switch {
	case after.Claims > before.Claims:
		return owned
	case after.LetGo > before.LetGo:
		return released
	case after.Silent > before.Silent:
		return silent
	}
	return inconclusive
}

// roundHistory is what a suspect remembers of its rounds, to plan the next one.
type roundHistory struct {
	count, lost int       // the number of rounds, and how many of them turned out to have lost a frame
	began       time.Time // the start of the last round
	answered    time.Time // the start of the last round with a claim that was not a switch's
	hasAddress  bool      // the last conclusive round found that the station has the address
	silentSince time.Time // the start of the current run of unanswered rounds; zero if the last round had an answer
	unsentSince time.Time // since when no probe could be sent; zero if the last probe was sent
	fruitless   int       // inconclusive rounds in a row
	quick       int       // how many more silent rounds follow without a pause
	toBroadcast int       // how many conclusive rounds remain until the next broadcast
	ticket      uint64    // the place in the budget's queue, kept while the evidence grows; 0 without a place
}

func (r *roundHistory) silent() bool { return !r.silentSince.IsZero() }

// add records the finding of the last round, and how many earlier rounds turned out to be lost.
func (r *roundHistory) add(f finding, lost int) {
	r.lost += lost
	r.quick = max(r.quick-1, 0)
	r.fruitless++
	if f != inconclusive {
		r.fruitless = 0
		r.toBroadcast = max(r.toBroadcast-1, 0)
	}
	switch {
	case f == owned:
		r.silentSince = time.Time{}
		r.quick = quickRounds
		r.toBroadcast = 0
	case f == released:
		r.silentSince = time.Time{}
		r.quick = quickRounds
	case !r.silent():
		r.silentSince = r.began
	}
}

// spacing returns the time from a round without an answer to the next round. missing is how many more unanswered probes the
// proof needs, and left is the time until the last two of them may be sent. spacing spreads the probes over that time, and
// backs off while rounds are inconclusive. Under a budget (capped) all probes but the last two go at once, before other proofs
// take the frames.
func (r *roundHistory) spacing(missing int, left time.Duration, capped bool) time.Duration {
	backoff := min(time.Duration(r.fruitless)*answerWindow, maxRound)
	switch {
	case r.quick > 0:
		return 0
	case !capped:
		return max(backoff, min(left/time.Duration(max(missing-1, 1)), maxRound))
	case missing > 2:
		return backoff
	}
	return max(backoff, left)
}

// awaitLateAnswer lets a round under a budget wait for a host that answers slowly. The next round may be seconds away.
func (s *suspect) awaitLateAnswer(ctx context.Context) {
	if s.proof.capped() && s.answeredSince(s.proof.began) {
		s.rest(ctx, s.rounds.began.Add(min(s.neighbor.answerTime()+answerWindow, maxAnswer)))
		s.report()
	}
}

// pause waits until the next round is due, or ctx ends.
func (s *suspect) pause(ctx context.Context, f finding) {
	p := s.proof
	began := s.rounds.began
	lack := s.progress.Lack
	if f == owned && s.pinger.dropped() && s.pinger.lostPing() {
		p.neighbors.logDropped(s.host.Addr, p.config.Addr)
	}
	var claimed, direct bool
	p.locked(func() {
		claimed = p.claims > 0
		direct = p.result.Answered
	})
	switch until := p.began.Add(lack.Until); {
	case f == owned && !s.pinger.dropped() && (direct || s.pinger.count() > 0):
		s.awaitPingsEnd(ctx, began.Add(max(ownedPause, leastPings*s.ownedSpacing())))
	case p.capped() && p.strangerAnswers():
		_ = sleepUntil(ctx, began.Add(cappedStrangerPause), nil)
	case !s.rounds.silent(): // the station has answered, so the only wait is that of s.space
	case lack.Probes > 0: // the station is silent, and more probes must go unanswered before it is cleared
		s.rest(ctx, began.Add(s.rounds.spacing(lack.Probes, until.Sub(began), p.capped())))
	// Enough probes went unanswered, and only time is still lacking. A further probe would use the budget, or would be a
	// broadcast that a switch answers again.
	case p.capped(), s.unknown() && claimed:
		s.rest(ctx, until)
		s.reportAll(ctx)
	default: // enough probes went unanswered, but one more at the end finds a host that has stalled for longer than assumed
		s.rest(ctx, until.Add(-answerWindow))
	}
	s.space(ctx, began)
	if s.keepsAnswering() {
		s.progress = s.current() // a claim during the wait is no answer to the next round
	}
}

// space waits until minRound after last, the time of the last frame. While the station has the address, it may wait longer;
// see ownedSpacing. The longer wait ends when the station lets go of another floating address. The addresses of one host often
// expire together, so this address may be free too.
func (s *suspect) space(ctx context.Context, last time.Time) {
	var released <-chan struct{}
	if s.rounds.hasAddress && s.neighbor != nil {
		_, released = s.neighbor.released.Get()
	}
	if sleepUntil(ctx, last.Add(minRound), nil) == nil && s.rounds.hasAddress && !s.pinger.unanswered {
		_ = sleepUntil(ctx, last.Add(s.ownedSpacing()), released)
	}
}

// ownedSpacing is the time between two frames for an address that the station still has.
func (s *suspect) ownedSpacing() time.Duration {
	shared := time.Duration(s.proof.owned.Load()) * time.Second / ownedRate
	if s.keepsAnswering() {
		return slowFactor * max(shared, minRound)
	}
	return shared
}

// keepsAnswering reports whether the station has claimed the address in the last round, although the address of a killed owner
// would have expired by then. Such a station is probed less often.
func (s *suspect) keepsAnswering() bool {
	quickFor := s.proof.config.Lifetime
	// Only a long silence can clear a station that is no previous owner, so quick probes would gain little.
	if s.kind != owner {
		quickFor = min(quickFor, steadyAfter)
	}
	return quickFor > 0 && time.Since(s.proof.began) >= quickFor && s.rounds.hasAddress && s.rounds.fruitless == 0
}

// rest waits until a time, or for a late answer of the station.
func (s *suspect) rest(ctx context.Context, until time.Time) {
	var replied <-chan struct{}
	if s.neighbor != nil {
		_, replied = s.neighbor.replied.Get()
	}
	if deadline := s.proof.deadline; s.rounds.fruitless > 0 && s.rounds.began.Before(deadline) && deadline.Before(until) {
		until = deadline // no witness has answered, but from the proof's deadline on a silent round counts without a witness
	}
	if time.Now().Before(until) && !s.answeredSince(s.rounds.began) {
		s.awaitAnswer(ctx, replied, until)
	}
}

// answeredSince reports whether the station has answered a request for its own address after t.
func (s *suspect) answeredSince(t time.Time) bool {
	return s.neighbor != nil && s.neighbor.lastReply().at.After(t)
}
