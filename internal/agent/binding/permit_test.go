package binding

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// verdict is all that a permit says at one moment.
type verdict struct {
	allowed  change // before a request
	lifetime time.Duration
	covered  change // the greatest change after which the address may stay
}

func verdictOf(t *testing.T, p Permit) (v verdict) {
	t.Helper()
	v.allowed, v.lifetime = p.before()
	for c := extension; c <= addition; c++ {
		if p.after(c) {
			assert.Equal(t, c-1, v.covered, "a permit that covers a change covers the smaller ones")
			v.covered = c
		}
	}
	return v
}

func TestLockPermit(t *testing.T) {
	const s, deadMan = time.Second, 7 * time.Second
	for name, test := range map[string]struct {
		remaining                  time.Duration // until the hold deadline
		ended, uncertain, outlasts bool
		mayNotAdd, slowKernel      bool
		want                       verdict
	}{
		"all is well":                      {remaining: 10 * s, want: verdict{addition, deadMan, addition}},
		"the deadline is near":             {remaining: 3500 * time.Millisecond, want: verdict{addition, 3 * s, addition}},
		"less than a second is left":       {remaining: s - 1, want: verdict{noChange, 0, addition}},
		"the deadline has passed":          {want: verdict{noChange, 0, noChange}},
		"the hold has ended":               {remaining: 10 * s, ended: true, want: verdict{noChange, 0, extension}},
		"the process was paused":           {remaining: 10 * s, uncertain: true, want: verdict{extension, deadMan, extension}},
		"another host may have it":         {remaining: 10 * s, mayNotAdd: true, want: verdict{restoration, deadMan, restoration}},
		"the kernel is slow":               {remaining: 10 * s, slowKernel: true, want: verdict{addition, deadMan, restoration}},
		"kept, the deadline is near":       {remaining: 3 * s, outlasts: true, want: verdict{addition, deadMan, addition}},
		"kept, less than a second is left": {remaining: s - 1, outlasts: true, want: verdict{extension, deadMan, addition}},
		"kept, the deadline has passed":    {outlasts: true, want: verdict{extension, deadMan, extension}},
		"kept, the hold has ended":         {remaining: 10 * s, outlasts: true, ended: true, want: verdict{noChange, 0, extension}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeHost()
			f.pause(time.Minute)
			f.deadline = f.Now() + test.remaining
			f.uncertain = test.uncertain
			ctx, end := context.WithCancel(t.Context())
			defer end()
			if test.ended {
				end()
			}
			p := LockPermit{Hold: ctx, Lock: f, DeadMan: deadMan, OutlastsHold: test.outlasts, MayAdd: func() bool { return !test.mayNotAdd }}
			if test.slowKernel {
				p.AddBy = f.Now() - 1
			}
			assert.Equal(t, test.want, verdictOf(t, p))
			byLock, allowed := p.AllowsBind()
			assert.Equal(t, test.want.allowed >= restoration, byLock, "the lock allows a bind")
			assert.Equal(t, test.want.allowed == addition, allowed, "the permit allows a bind")
			assert.Equal(t, test.remaining < s, DeadlineTooNear(deadMan, f), "the deadline is too near")
		})
	}
}

func TestPermitsWithoutTheLock(t *testing.T) {
	const deadMan = 7 * time.Second
	for name, test := range map[string]struct {
		permit Permit
		want   verdict
	}{
		"a keeper":           {KeepPermit(deadMan), verdict{extension, deadMan, extension}},
		"a bid that stands":  {BidPermit(deadMan, always), verdict{addition, deadMan, addition}},
		"a bid that is lost": {BidPermit(deadMan, func() bool { return false }), verdict{}},
	} {
		assert.Equal(t, test.want, verdictOf(t, test.permit), name)
	}
}

func TestAnAdoptionOnlyExtends(t *testing.T) {
	const deadMan = 7 * time.Second
	f := newFakeHost()
	p := AdoptionPermit(t.Context(), f, deadMan)
	assert.Equal(t, verdict{}, verdictOf(t, p), "at the hold deadline")
	f.deadline = time.Minute
	assert.Equal(t, verdict{extension, deadMan, extension}, verdictOf(t, p))
}
