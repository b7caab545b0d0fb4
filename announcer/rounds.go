package announcer

import (
	"slices"
	"time"
)

// openRounds holds when the rounds began that still need an answer, oldest first.
//
// An answer may come many rounds late, and closes only one. Its owner asks for at most one in each further round. ARP does
// not say which request it answers, so after a blackout the answers to other callers would otherwise close all the
// rounds that were lost.
type openRounds []time.Time

// add opens a round. The one before it stays open even if a budget has put more than maxAnswer between them.
func (o *openRounds) add(at time.Time) {
	last := o.last()
	*o = append(slices.DeleteFunc(*o, func(t time.Time) bool { return last.Sub(t) >= maxAnswer }), at)
}

// last returns when the latest open round began, or the zero Time.
func (o *openRounds) last() (at time.Time) {
	if n := len(*o); n > 0 {
		at = (*o)[n-1]
	}
	return at
}

// close closes the oldest round that began within maxAnswer before t, and reports whether there is one.
func (o *openRounds) close(t time.Time) bool {
	i := slices.IndexFunc(*o, func(at time.Time) bool { return !at.After(t) && t.Sub(at) < maxAnswer })
	*o = (*o)[i+1:]
	return i >= 0
}
