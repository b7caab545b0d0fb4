package heartbeat

import (
	"slices"
	"time"
)

// openRounds holds the start times of the rounds of ARP that still need a witness's answer, oldest first (rule 3).
//
// An answer may be many intervals late, and ARP does not say which request it answers. So the Judge closes only one
// round at a time. Otherwise, when a stalled switch resumes, the answers to other callers would turn all lost rounds
// into misses at once.
type openRounds []time.Time

// add opens a round. The previous round does not expire here, because the caller may have waited long for the budget.
func (o *openRounds) add(at time.Time) {
	o.expire(o.last())
	*o = append(*o, at)
}

// expire drops the rounds for which an answer at t would be too late.
func (o *openRounds) expire(t time.Time) {
	*o = slices.DeleteFunc(*o, func(at time.Time) bool { return t.Sub(at) >= maxAnswer })
}

// last returns when the latest open round began, or the zero Time.
func (o *openRounds) last() (at time.Time) {
	if n := len(*o); n > 0 {
		at = (*o)[n-1]
	}
	return at
}

// close closes the oldest round if it had begun by t, and reports whether it had.
func (o *openRounds) close(t time.Time) bool {
	if len(*o) == 0 || (*o)[0].After(t) {
		return false
	}
	*o = (*o)[1:]
	return true
}
