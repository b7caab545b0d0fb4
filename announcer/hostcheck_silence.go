package announcer

import (
	"slices"
	"time"
)

const (
	// decidingMisses is how many misses before a verdict must be ARP's.
	decidingMisses = 3

	// After maxWasted intervals in a row whose ARP brought no verdict closer, ARP is used once in retryPause. It is
	// also used at least that often, because the host may have begun to drop pings.
	maxWasted  = 4
	retryPause = 200 * time.Millisecond

	// deadPause is how often a dead host is asked by ARP while nobody needs its misses.
	deadPause = time.Second
)

// A followUp is what a host check does after an interval without an answer.
type followUp int

const (
	noFollowUp followUp = iota
	byPing              // ping the host and the canary, and hear a witness in any way
	hostByARP           // the same, with a request behind the ping, which tells a filter from a silent host
	byARP               // ask the host, a witness and the canary by ARP; only this can end in a verdict
)

// hostSilence is what a host check has tried since it heard its host last.
type hostSilence struct {
	intervals int        // that have ended
	missed    int        // of these
	wasted    int        // of those since the last useful miss, those that used ARP
	asked     time.Time  // when the last one that used ARP began
	batch     int        // of the members to ask next
	byARP     openRounds // the follow-ups that can decide
	witnessed time.Time  // a witness's answer counts only if it is later
	firstMiss time.Time
	canary    time.Time // when it was first asked for; the host may answer nothing else
	dead      time.Time // when the host counted as dead, or zero
}

// hostFacts is what decides about a follow-up besides the silence.
type hostFacts struct {
	misses      int  // after which the host is dead
	established bool // it has been heard often enough to die
	capped      bool // ARP costs frames of a budget
	drops       bool // it is not watched by ping
	doubted     bool // its last sign of life was no answer to a ping
	needed      bool // it is dead, and the caller needs another miss
}

// next returns the follow-up of the interval that began at now.
func (s hostSilence) next(host hostFacts, now time.Time) followUp {
	rested := now.Sub(s.asked) >= retryPause
	switch {
	case host.drops:
		return byARP
	case !s.dead.IsZero() && !host.needed && now.Sub(s.asked) < deadPause:
		return noFollowUp
	case s.wasted >= maxWasted && !rested:
		return noFollowUp
	case !host.established && (s.intervals == 1 || rested):
		return hostByARP
	case !host.established:
		return noFollowUp
	case host.capped && now.Sub(s.byARP.last()) < maxAnswer/2: // its answer would grow old in the wait for frames
		return noFollowUp
	case s.deciding(host.misses), !host.capped && s.intervals > host.misses-decidingMisses: // the misses may be on their way
		return byARP
	case s.intervals == 1:
		return hostByARP
	case host.doubted, rested:
		return byARP
	}
	return byPing
}

// deciding reports whether only ARP can count the next miss.
func (s hostSilence) deciding(misses int) bool { return s.missed >= misses-decidingMisses }

// add counts an interval that began at a time. A useful one is a miss that leads to a verdict, or renews one.
func (s *hostSilence) add(began time.Time, usedARP, useful bool) {
	s.intervals++
	if usedARP {
		s.asked = began
	}
	switch {
	case useful:
		s.wasted = 0
	case usedARP:
		s.wasted++
	}
}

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
