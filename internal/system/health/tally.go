package health

import "time"

// tally applies the thresholds to the results of runs. Set rise and fall before use. It begins unfit.
type tally struct {
	rise, fall int // consecutive successes to become fit, and failures to become unfit

	fit    bool
	streak int // consecutive runs whose result differs from fit
	runs   int // in total, capped at rise
}

// add adds the result of a run.
func (t *tally) add(ok bool) {
	t.runs = min(t.runs+1, t.rise)
	if ok == t.fit {
		t.streak = 0
	} else {
		t.streak++
	}
	threshold := t.rise
	if t.fit {
		threshold = t.fall
	}
	if t.streak >= threshold {
		t.fit = ok
		t.streak = 0
	}
}

// known reports whether the check has run often enough to become fit.
func (t *tally) known() bool { return t.runs >= t.rise }

// failureSeries is a time in which a check fails. It begins with a failed run, and ends with a successful run after which the
// service is fit.
type failureSeries struct{ began time.Time }

// add adds a run, and returns [State].FailingSince. fit is the state after that run.
func (s *failureSeries) add(began time.Time, ok, fit bool) time.Time {
	switch {
	case ok && fit:
		s.began = time.Time{}
	case !ok && s.began.IsZero():
		s.began = began
	}
	if fit {
		return time.Time{}
	}
	return s.began
}
