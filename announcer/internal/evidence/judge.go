// Package evidence decides whether no station has an address. It is told what was sent and received, and has no clock,
// goroutine, lock or socket. So the pace of the probes can make a proof late, but not wrong.
//
// The numbers of the rules are those of docs/internals/protocol.md, which also lists the assumptions.
package evidence

import (
	"slices"
	"time"
)

// Time is the time since the proof began. Frames from before that have a negative Time, and do not count.
type Time = time.Duration

const never Time = -1

// silenceLasts is how long a complete silence counts while another station still has the address.
const silenceLasts = time.Second

// Terms say what is assumed of a station that has the address.
type Terms struct {
	Probes int           // the station answers at least one of so many probes in a row
	Pause  time.Duration // covers its longest stall and one round trip, because a stall also drops answers under way
	Answer time.Duration // covers its round trip
}

// A Reason says how a suspect was cleared.
type Reason int

// The reasons, the strongest first.
const (
	LetGo     Reason = iota // it answered for its own address only
	Witnessed               // it was silent while a witness answered
	Lone                    // it was silent, and no witness had to answer
)

// A Judge holds the evidence of one proof. Set its fields before the first call.
type Judge struct {
	Terms    Terms // the terms for any station that is heard during the proof
	Expiry   Time  // from this time on, no previous owner's kernel should have the address
	Distinct bool  // a station's answer to a probe for its MAC never looks like a switch's

	suspects []*Suspect
}

// Add adds a suspect, whose terms hold until it is heard. Without MACs it stands for all stations that a broadcast reaches.
func (j *Judge) Add(macs []string, terms Terms) *Suspect {
	s := &Suspect{judge: j, macs: macs, terms: terms, probed: never, alive: never, heard: never, claimed: never}
	if len(macs) > 0 {
		s.target = macs[0]
	}
	j.suspects = append(j.suspects, s)
	return s
}

// Claimed records that mac has answered for the address, or maybe a switch in its name. Report a claim before any frame
// that arrived after it. If that makes mac a new suspect, Claimed returns it.
func (j *Judge) Claimed(mac string, at Time, maybeSwitch bool) (added *Suspect) {
	onlyNames := maybeSwitch && j.Distinct // rule 3
	sentBy := func(s *Suspect) bool { return s.target == mac || !onlyNames && slices.Contains(s.macs, mac) }
	if !slices.ContainsFunc(j.suspects, sentBy) {
		added = j.Add([]string{mac}, j.Terms) // rule 1
	}
	for _, s := range j.suspects {
		switch {
		case onlyNames && s.claims > 0: // rule 3
		case sentBy(s):
			s.restart(mac, at) // rule 2
		case !maybeSwitch && s.silentBy(at-silenceLasts):
			s.silence = silence{} // rule 2
		}
	}
	return added
}

// Free reports whether all suspects are cleared (rule 1).
func (j *Judge) Free() bool {
	for _, s := range j.suspects {
		if _, cleared := s.Cleared(); !cleared {
			return false
		}
	}
	return len(j.suspects) > 0
}
