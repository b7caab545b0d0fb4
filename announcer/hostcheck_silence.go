package announcer

import (
	"slices"
	"time"
)

const (
	// decidingMisses is how many of the last misses must be found by ARP. Missing pings may only be filtered.
	decidingMisses = 3

	// A check that makes no progress, as when no witness answers, must not flood the switch: after maxWasted such intervals
	// it uses ARP once per retryPause. It also does so at least that often, in case the host has begun to drop pings.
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
	hostByARP           // also ask the host by ARP, in case it only drops pings
	byARP               // ask the host, a witness and the canary by ARP; only this can declare the host dead
)

// hostSilence is what a host check has tried since it heard its host last.
type hostSilence struct {
	intervals int        // that have ended
	missed    int        // intervals that count as misses
	wasted    int        // intervals that used ARP since the last useful miss
	asked     time.Time  // when the last interval with ARP began
	batch     int        // of the members to ask next
	byARP     openRounds // the byARP follow-ups that no witness has confirmed yet
	witnessed time.Time  // a witness's answer counts only if it is later
	firstMiss time.Time
	canary    time.Time // when the canary was first asked for; its answer needs a round trip from then
	dead      time.Time // when the host counted as dead, or zero
	logged    bool      // by logCutOff
}

// hostFacts is what decides about a follow-up besides the silence.
type hostFacts struct {
	misses      int  // after which the host is dead
	established bool // see hostCheck.established
	capped      bool // ARP costs frames of a budget
	drops       bool // it is not watched by ping
	doubted     bool // it was still sending other frames after it stopped answering pings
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
	case host.capped && now.Sub(s.byARP.last()) < maxAnswer/2: // a wait for more frames would let the witness's pending answer expire
		return noFollowUp
	case s.deciding(host.misses), !host.capped && s.intervals > host.misses-decidingMisses: // a slow witness confirms misses late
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

// add counts an interval. It is useful if it was a miss that counts towards the host's death, or confirms it again.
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

// openRounds holds the start times of the follow-ups that still need a witness's answer, oldest first.
//
// An answer may be many intervals late, and ARP does not say which request it answers. So the caller closes at most one
// round per interval. Otherwise, when a stalled switch resumes, the answers to other callers would turn all lost rounds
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
