package health

import "time"

const (
	// A result that changes more than flapThreshold times within flapWindow is flapping,
	// until it has not changed for flapWindow.
	flapThreshold = 6
	flapWindow    = time.Minute
)

// Flaps follows how often the state of a service changes. A warning can flap like a failure: a crash loop looks so to a script
// that exits with 1. The zero value is a service that is not fit, and has never changed.
type Flaps struct{ fit, passing changes }

// After returns the Flaps after a look at the service. A service is passing if it is fit and has no warning.
func (f Flaps) After(fit, passing bool, now time.Time) Flaps {
	return Flaps{f.fit.after(fit, now), f.passing.after(passing, now)}
}

// Flapping reports whether the service has changed too often.
func (f Flaps) Flapping() bool { return f.fit.flapping || f.passing.flapping }

// changes is the recent past of one result.
type changes struct {
	result   bool
	latest   [flapThreshold + 1]time.Time // the latest first
	flapping bool
}

func (c changes) after(result bool, now time.Time) changes {
	if now.Sub(c.latest[0]) >= flapWindow {
		c = changes{result: c.result}
	}
	if result != c.result {
		copy(c.latest[1:], c.latest[:])
		c.result = result
		c.latest[0] = now
		c.flapping = c.flapping || now.Sub(c.latest[flapThreshold]) < flapWindow
	}
	return c
}
