package announcer

import "time"

// suspectSilence is what a proof knows about the rounds that a suspect has left unanswered.
type suspectSilence struct {
	lasts   bool      // the suspect was silent in the window of its last round
	vouched bool      // a witness has answered in that window
	since   time.Time // the first of the silent rounds that count as evidence
	drowned bool      // the suspect has sent other frames ever since

	unwitnessed openRounds // that await the answer of a witness
	unreleased  openRounds // that await the suspect's answer for its own address

	spent      int       // rounds in a row that count against the limit on ARP
	spentSince time.Time // the first of these
}

// begin lets the silence count from a round on. Only a known host can turn out to be drowned.
func (s *suspectSilence) begin(round time.Time, known bool) { s.since, s.drowned = round, known }

// noteHeard takes the time of the suspect's last frame. If a flood drowns the probes, its signs of life never pause.
func (s *suspectSilence) noteHeard(last time.Time) {
	s.drowned = s.drowned && time.Since(last) < signPause*3/2
}

// dropRounds keeps late answers from counting for the rounds so far.
func (s *suspectSilence) dropRounds() { s.unwitnessed, s.unreleased = nil, nil }

// spend counts a round against a limit per second. It reports whether the limit is exhausted, and until when.
func (s *suspectSilence) spend(round time.Time, limit int) (until time.Time, exhausted bool) {
	if s.spent == 0 {
		s.spentSince = round
	}
	s.spent++
	if s.spent < limit {
		return time.Time{}, false
	}
	s.spent = 0
	return s.spentSince.Add(time.Second), true
}
