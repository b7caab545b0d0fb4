package announcer

import (
	"slices"
	"time"
)

// longestRoundTrip is the longest that is measured. It exceeds maxAnswer, so that a host that is too slow can be reported.
const longestRoundTrip = 5 * time.Second

// A stopwatch measures the round trip to a host by ping. ARP cannot, because it has no sequence numbers to tell a lost
// answer from a late one.
type stopwatch struct {
	open      []sentPing // oldest first
	roundTrip time.Duration
	measured  time.Time // zero: never
}

type sentPing struct {
	sequence uint16
	at       time.Time
}

// start records a ping.
func (s *stopwatch) start(sequence uint16, at time.Time) {
	for len(s.open) > 0 && at.Sub(s.open[0].at) > longestRoundTrip {
		s.open = s.open[1:]
	}
	s.open = append(s.open, sentPing{sequence, at})
}

// stop records an answer. The round trip rises at once and falls slowly, because a transfer fills a queue in waves.
func (s *stopwatch) stop(sequence uint16, at time.Time) {
	i := slices.IndexFunc(s.open, func(p sentPing) bool { return p.sequence == sequence })
	if i < 0 {
		return
	}
	s.roundTrip, s.measured = max(at.Sub(s.open[i].at), s.roundTrip-at.Sub(s.measured)/2), at
	s.open = slices.Delete(s.open, i, i+1) // this answer may have overtaken earlier ones
}

// lost reports whether more pings are lost than a link loses by chance.
func (s *stopwatch) lost() bool { return len(s.open) >= dropsAfter && s.overdue(s.open[dropsAfter-1]) }

// overdue reports whether a ping was sent so long ago that a missing answer is not merely late.
func (s *stopwatch) overdue(p sentPing) bool {
	return time.Since(p.at) > s.roundTrip+UnmeasuredSilence/2
}
