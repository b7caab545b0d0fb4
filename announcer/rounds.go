package announcer

import (
	"slices"
	"time"
)

// openRounds holds when the rounds began that still need an answer, oldest first.
//
// An answer may come many rounds late, and closes only one. The caller closes at most one in each further round. ARP does
// not say which request it answers, so after a blackout the answers to other callers would otherwise close all the
// rounds that were lost.
type openRounds []time.Time

// add opens a round. The one before it stays open, however long the caller had to wait for its turn in between.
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
