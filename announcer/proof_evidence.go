package announcer

import "time"

// The numbers of silent windows that are a proof.
const (
	witnessedWindows = 8
	loneWindows      = 16
	strangerWindows  = 2

	// WitnessedSilence is how long a host must be silent at least, while a witness answers.
	WitnessedSilence = witnessedWindows * answerWindow

	// LoneSilence is how long a host must be silent at least, if there is no witness.
	LoneSilence = loneWindows * answerWindow
)

// A finding is what one round shows about one station.
type finding int

const (
	void      finding = iota // nothing: a frame was not sent or not read, or no witness answered
	owned                    // it has the address
	released                 // it answered for its own address, but not for this one
	witnessed                // it was silent while a witness answered
	alone                    // it was silent, and there is no witness

	pending // not known yet
)

// evidence counts the findings of the rounds since the station last had the address.
type evidence struct {
	released, witnessed, silent int
}

// add counts one finding. Silence between two answers of the host does not break their series: if
// the host still had the address, both answers of that round would have been lost.
func (e *evidence) add(f finding) {
	switch f {
	case owned:
		*e = evidence{}
	case released:
		*e = evidence{released: e.released + 1}
	case witnessed:
		e.witnessed++
		e.silent++
	case alone:
		e.silent++
	}
}

// refutedBy returns how many of the rounds so far a finding shows to have lost a frame.
func (e evidence) refutedBy(f finding) int {
	switch f {
	case owned:
		return e.released + e.silent
	case released:
		return e.silent
	}
	return 0
}

// proves reports whether the evidence is a proof, and of which kind. rounds is how
// many answers of the host are needed.
func (e evidence) proves(rounds int) (ProofBy, bool) {
	switch {
	case e.released >= rounds:
		return ProvedByAnswer, true
	case e.witnessed >= witnessedWindows:
		return ProvedByWitness, true
	case e.silent >= loneWindows:
		return ProvedBySilence, true
	}
	return 0, false
}

// answerSpan narrows down when a station stopped answering for the address.
type answerSpan struct {
	last   time.Time // the last answer to a probe or a ping
	missed time.Time // the first round without one after that
}

// add takes a round, and the last answer to a ping before it.
func (a *answerSpan) add(round time.Time, answered bool, pinged time.Time) {
	a.last = later(a.last, pinged)
	switch {
	case answered:
		a.last = round
	case !a.missed.After(a.last):
		a.missed = round
	}
}

// end returns the last answer, or the zero Time if the station may have gone on answering unasked.
func (a *answerSpan) end() time.Time {
	if a.missed.Sub(a.last) > ownedPause {
		return time.Time{}
	}
	return a.last
}
