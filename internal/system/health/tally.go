package health

import "time"

const (
	// A check that changes more than flapThreshold times within flapWindow is flapping,
	// until it has not changed for flapWindow.
	flapThreshold = 6
	flapWindow    = time.Minute
)

// tally applies the thresholds and flap detection to the results of runs. Set rise and fall
// before use. It begins unfit.
type tally struct {
	rise, fall int // consecutive successes to become fit, and failures to become unfit

	fit      bool
	streak   int         // consecutive runs whose result differs from fit
	runs     int         // in total, capped at rise
	changes  []time.Time // of fit, within the last flapWindow
	flapping bool
}

// add adds the result of a run.
func (t *tally) add(ok bool, now time.Time) {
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
	for len(t.changes) > 0 && now.Sub(t.changes[0]) >= flapWindow {
		t.changes = t.changes[1:]
	}
	if t.streak >= threshold {
		t.fit, t.streak = ok, 0
		t.changes = append(t.changes, now)
	}
	switch {
	case len(t.changes) > flapThreshold:
		t.flapping = true
	case len(t.changes) == 0:
		t.flapping = false
	}
}

// known reports whether the check has run often enough to become fit.
func (t *tally) known() bool { return t.runs >= t.rise }
