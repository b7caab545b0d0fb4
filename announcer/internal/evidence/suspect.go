package evidence

import "slices"

const (
	// LoneFactor multiplies the probes of a silence that no witness confirms.
	LoneFactor = 2

	// A station that sends floodSigns frames but answers nothing may be flooded, and gets floodFactor times the probes.
	floodSigns  = 3
	floodFactor = 6
)

// A Suspect is a station that may have the address. Reporting one of its frames twice does no harm, unless it is a claim.
type Suspect struct {
	judge  *Judge
	macs   []string
	target string // the MAC to probe
	terms  Terms
	claims int

	probed, claimed, alive, heard, read Time // the latest probe, claim, answer and other frame, and the time of the last Read
	trusted                             Time // a probe before this time cannot end the proof

	release release
	silence silence
}

// release is the evidence that a living station has let go.
type release struct {
	series        // confirmed by its own answers
	fresh    Time // the first trusted probe after the first confirming answer; 0 until there is one
	complete bool
}

// silence is the evidence that a station is gone.
type silence struct {
	series        // confirmed by a witness
	all    []Time // the confirmed probes, and those that needed no witness
	signs  int    // frames of the station meanwhile that were no answers
}

func (q *silence) count(probe Time) {
	if probe > last(q.all) {
		q.all = append(q.all, probe)
	}
}

// Probed records that a probe for the address was sent to the station.
func (s *Suspect) Probed(at Time) {
	if at <= s.claimed { // its answer was reported first
		return
	}
	s.probed = at
	s.release.add(at)
	s.silence.add(at)
	if r := &s.release; len(r.confirmed) > 0 && r.fresh <= s.trusted {
		r.fresh = at
	}
	if at >= s.judge.Expiry {
		s.NoWitness() // rule 7
	}
}

// Answered records the station's answer for its own address, to a request that was sent at asked or later. The link is
// assumed to lose fewer than n probes in a row (rule 5).
func (s *Suspect) Answered(asked, at Time, n int) {
	s.lives(at)
	if r := &s.release; r.confirm(asked, at) {
		r.complete = len(r.confirmed) >= n && r.fresh > s.trusted && asked >= r.fresh
	}
}

// Echoed records the station's answer to a ping. If only pings pass, the proof has to wait for the expiry (rule 8).
func (s *Suspect) Echoed(at Time) {
	if at < s.judge.Expiry {
		s.lives(at)
	}
}

// Heard records any frame of the station (rule 8).
func (s *Suspect) Heard(at Time) {
	if at > max(s.heard, s.alive) {
		s.heard = at
		s.terms = s.judge.Terms
		s.silence.signs++
	}
}

// Witnessed records a witness's answer to a request that was sent at asked or later (rule 6).
func (s *Suspect) Witnessed(asked, at Time) {
	if s.silence.confirm(asked, at) {
		s.silence.count(last(s.silence.confirmed))
	}
}

// NoWitness records that there is no witness to confirm the latest probe (rule 7).
func (s *Suspect) NoWitness() { s.silence.count(last(s.silence.waiting)) }

// Read records that all frames have been reported that arrived until a time (rule 6).
func (s *Suspect) Read(until Time) { s.read = until }

// Distrust records that the link may drop any number of probes until a time (rule 9).
func (s *Suspect) Distrust(until Time) { s.trusted = max(until, 0) }

// restart erases all evidence after a claim (rule 2).
func (s *Suspect) restart(mac string, at Time) {
	s.claims++
	s.target = mac
	s.claimed = at
	s.alive = max(s.alive, at)
	s.terms = s.judge.Terms
	s.release = release{}
	s.silence = silence{}
}

// lives erases the silence after an answer (rule 8).
func (s *Suspect) lives(at Time) {
	if at > s.alive {
		s.alive = at
		s.terms = s.judge.Terms
		s.silence = silence{}
	}
}

// Cleared reports whether the station does not have the address, and why.
func (s *Suspect) Cleared() (Reason, bool) {
	if s.release.complete {
		return LetGo, true
	}
	reason, _ := s.lacks()
	return reason, s.silentBy(s.read)
}

// silentBy reports whether the silence has all its probes, and the last one's answer was due by a time.
func (s *Suspect) silentBy(t Time) bool {
	_, lack := s.lacks()
	return lack.Probes == 0 && lack.Until <= t
}

// A Lack is what a silence still needs.
type Lack struct {
	Probes int
	Until  Time // the earliest time for the last two probes; if Probes is 0, when the last answer is due
}

// lacks returns the kind of silence that is under way, and what it needs (rules 6 to 8).
func (s *Suspect) lacks() (Reason, Lack) {
	q := &s.silence
	n := s.terms.Probes
	if q.signs >= floodSigns && s.probed < s.judge.Expiry {
		n *= floodFactor
	}
	witnessed := s.lackOf(q.confirmed, n)
	lone := s.lackOf(q.all, max(n, LoneFactor*s.terms.Probes))
	if witnessed.Probes > 0 && (lone.Probes == 0 || last(q.all) > last(q.confirmed)) {
		return Lone, lone
	}
	return Witnessed, witnessed
}

// lackOf demands n probes, two of them a pause after the first, and time for the last one's answer (rules 6 and 9).
func (s *Suspect) lackOf(probes []Time, n int) Lack {
	if len(probes) == 0 {
		return Lack{n, s.probed + s.terms.Pause}
	}
	pauseEnds := max(probes[0]+s.terms.Pause, s.trusted)
	early, _ := slices.BinarySearch(probes, pauseEnds)
	n = max(n, early+2)
	if len(probes) < n {
		return Lack{n - len(probes), pauseEnds}
	}
	return Lack{0, probes[n-1] + s.terms.Answer}
}

// Progress tells the sender how far the evidence against a suspect has come.
type Progress struct {
	Target        string // the MAC to probe; empty: broadcast
	Claims        int    // how many claims have erased the evidence
	LetGo, Silent int    // the probes that count for a release, and for a silence
	Lack          Lack
}

// Progress returns the state of the evidence.
func (s *Suspect) Progress() Progress {
	_, lack := s.lacks()
	return Progress{s.target, s.claims, len(s.release.confirmed), len(s.silence.all), lack}
}
