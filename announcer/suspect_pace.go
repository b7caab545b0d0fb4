package announcer

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/evidence"
)

const (
	// minRound is the time between the rounds of one host, so that one disturbance of the link does not swallow the
	// answers of several.
	minRound = time.Millisecond

	// maxRound is the longest time between the rounds of a silent host. It keeps a long wait at 30 frames a second.
	maxRound = 100 * time.Millisecond

	// A station that keeps answering is asked slowFactor times less often. It may go on for a whole TTL.
	slowFactor = 20

	// After an answer, quickRounds silent rounds follow without a pause, so that one lost frame does not slow the proof.
	quickRounds = 3

	// cappedStrangerPause is the time between two rounds under a budget, while a station that is no known owner answers for
	// the address. It will hardly let go, and other proofs need the frames.
	cappedStrangerPause = 2 * time.Second
)

// A finding is what a round has added to the evidence.
type finding int

const (
	inconclusive finding = iota // nothing
	owned                       // a claim
	released                    // an answer for the station's own address only
	silent                      // an unanswered probe that counts towards a silence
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
	count, lost int       // all rounds, and those in which a frame turned out to be lost
	began       time.Time // the start of the last round
	answered    time.Time // the start of the last round with a claim that was not a switch's
	hasAddress  bool      // the last finding was a claim
	silentSince time.Time // the start of the current run of unanswered rounds; zero: the last round had an answer
	unsentSince time.Time // likewise for probes that could not be sent
	fruitless   int       // inconclusive rounds in a row
	quick       int       // how many more silent rounds follow without a pause
	toBroadcast int       // findings until the next broadcast
	ticket      uint64    // the place in the queue of the budget, kept while the evidence grows; 0: none
}

func (r *roundHistory) silent() bool { return !r.silentSince.IsZero() }

// add records the finding of the last round, and how many earlier rounds turned out to be lost.
func (r *roundHistory) add(f finding, lost int) {
	r.lost, r.quick, r.fruitless = r.lost+lost, max(r.quick-1, 0), r.fruitless+1
	if f != inconclusive {
		r.fruitless, r.toBroadcast = 0, max(r.toBroadcast-1, 0)
	}
	switch {
	case f == owned:
		r.silentSince, r.quick, r.toBroadcast = time.Time{}, quickRounds, 0
	case f == released:
		r.silentSince, r.quick = time.Time{}, quickRounds
	case !r.silent():
		r.silentSince = r.began
	}
}

// spacing returns the time from a silent round to the next. It spreads the missing probes over the time that is left, and backs
// off while rounds are inconclusive. Under a budget all but the last two go at once, before other proofs take the frames.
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
	p, began, lack := s.proof, s.rounds.began, s.progress.Lack
	if f == owned && s.pinger.dropped() && s.pinger.lostPing() {
		p.neighbors.logDropped(s.host.Addr, p.config.Addr)
	}
	var claimed, direct bool
	p.locked(func() { claimed, direct = p.claims > 0, p.result.Answered })
	switch until := p.began.Add(lack.Until); {
	case f == owned && !s.pinger.dropped() && (direct || s.pinger.count() > 0):
		s.awaitPingsEnd(ctx, began.Add(max(ownedPause, leastPings*s.ownedSpacing())))
	case p.capped() && p.strangerAnswers():
		_ = sleepUntil(ctx, began.Add(cappedStrangerPause), nil)
	case !s.rounds.silent(): // the station has answered, so only the spacing below applies
	case lack.Probes > 0: // the silence needs more probes
		s.rest(ctx, began.Add(s.rounds.spacing(lack.Probes, until.Sub(began), p.capped())))
	case p.capped(), s.unknown() && claimed: // all probes are sent, and another would use the budget or make a switch answer again
		s.rest(ctx, until)
		s.reportAll(ctx)
	default: // all probes are sent, but one more at the end finds a host that has stalled for longer than assumed
		s.rest(ctx, until.Add(-answerWindow))
	}
	s.space(ctx, began)
	if s.keepsAnswering() {
		s.progress = s.current() // a claim during the wait is no answer to the next round
	}
}

// space waits at least minRound after the last frame. While the station has the address it may wait longer: see
// ownedSpacing. That wait ends when the host releases another address, because its addresses often expire together.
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

// keepsAnswering reports whether the station has claimed the address in the last round, later than a killed owner's kernel could.
func (s *suspect) keepsAnswering() bool {
	quickFor := s.proof.config.Lifetime
	if s.kind != owner { // only a long silence can clear such a station, so quick probes would gain little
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
		until = deadline // no witness has answered, but a round after the deadline counts without one
	}
	if time.Now().Before(until) && !s.answeredSince(s.rounds.began) {
		s.awaitAnswer(ctx, replied, until)
	}
}

// answeredSince reports whether the station has answered a request for its own address after t.
func (s *suspect) answeredSince(t time.Time) bool {
	return s.neighbor != nil && s.neighbor.lastReply().at.After(t)
}
