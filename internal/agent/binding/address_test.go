package binding

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/testkit/source"
)

// A verdict implements Permit with fixed answers.
func (v verdict) before() (change, time.Duration) { return v.allowed, v.lifetime }
func (v verdict) after(c change) bool             { return c <= v.covered }

func TestCallFor(t *testing.T) {
	for allowed, want := range map[change]struct{ unbound, lifetimeEnded, inKernel kernelCall }{
		noChange:    {callNothing, callNothing, callNothing},
		extension:   {callNothing, callUnbind, callExtend},
		restoration: {callNothing, callUnbind, callRefresh},
		addition:    {callBind, callRefresh, callRefresh},
	} {
		assert.Equal(t, want.unbound, callFor(allowed, false, false), "change %d, unbound", allowed)
		assert.Equal(t, want.lifetimeEnded, callFor(allowed, true, false), "change %d, the lifetime has ended", allowed)
		assert.Equal(t, want.inKernel, callFor(allowed, true, true), "change %d, in the kernel", allowed)
	}
}

// Each case begins with an address that has 5 s left. The permit allows a lifetime of 7 s.
func TestPut(t *testing.T) {
	const s = time.Second
	well := func(*fakeHost, *Address) {}
	unbound := func(_ *fakeHost, b *Address) { _ = b.Unbind() }
	removed := func(f *fakeHost, _ *Address) { f.missing = true }
	lapsed := func(f *fakeHost, _ *Address) { f.pause(5 * s) }
	lapses := func(f *fakeHost, _ *Address) { f.onRefresh = func() { f.pause(5 * s) } }
	fails := func(err error) func(*fakeHost, *Address) { return func(f *fakeHost, _ *Address) { f.refreshErr = err } }
	for name, test := range map[string]struct {
		event            func(*fakeHost, *Address)
		allowed, covered change
		want             Result
		expiry           time.Duration // 0: unbound
	}{
		"no permit":               {well, noChange, noChange, Result{}, 5 * s},
		"bound":                   {unbound, addition, addition, Result{call: callBind, change: addition}, 7 * s},
		"bound too late":          {unbound, addition, restoration, Result{call: callBind, change: addition, Removal: PermitEnded}, 0},
		"refreshed":               {well, addition, extension, Result{call: callRefresh, change: extension}, 7 * s},
		"refreshed too late":      {well, addition, noChange, Result{call: callRefresh, change: extension, Removal: PermitEnded}, 0},
		"restored":                {removed, restoration, restoration, Result{call: callRefresh, change: restoration, missing: true}, 7 * s},
		"restored too late":       {removed, restoration, extension, Result{call: callRefresh, change: restoration, missing: true, Removal: PermitEnded}, 0},
		"lapses in a refresh":     {lapses, restoration, restoration, Result{call: callRefresh, change: addition, Removal: PermitEnded}, 0},
		"refreshed after a lapse": {lapsed, addition, addition, Result{call: callRefresh, change: addition}, 12 * s},
		"extended":                {well, extension, extension, Result{call: callExtend, change: extension}, 7 * s},
		"nothing to extend":       {removed, extension, addition, Result{call: callExtend, change: extension, Removal: FoundMissing}, 0},
		"lapses in an extension":  {lapses, extension, extension, Result{call: callExtend, change: restoration, Removal: PermitEnded}, 0},
		"too late to extend":      {lapsed, extension, addition, Result{call: callUnbind, Removal: LifetimeEnded}, 0},
		"refused":                 {fails(errTest), addition, addition, Result{call: callRefresh, change: extension, Refused: errTest}, 5 * s},
		"the answer is lost":      {fails(unix.ENOBUFS), addition, restoration, Result{call: callRefresh, change: restoration, Temporary: unix.ENOBUFS}, 5 * s},
		"lost, and too late":      {fails(unix.ENOBUFS), addition, extension, Result{call: callRefresh, change: restoration, Temporary: unix.ENOBUFS, Removal: PermitEnded}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeHost()
			b := f.address()
			b.Put(verdict{addition, 5 * s, addition})
			test.event(f, b)
			assert.Equal(t, test.want, b.Put(verdict{test.allowed, 7 * s, test.covered}))
			assert.Equal(t, test.expiry, b.Expiry())
			assert.Equal(t, test.expiry == 0, f.unbound)
		})
	}
}

func TestResult(t *testing.T) {
	const s = time.Second
	type answers struct{ added, extended, wasAbsent, removedByOther bool }
	for name, test := range map[string]struct {
		event   func(*fakeHost, *Address)
		allowed change
		want    answers
	}{
		"refreshed":                  {func(*fakeHost, *Address) {}, addition, answers{}},
		"extended":                   {func(*fakeHost, *Address) {}, extension, answers{extended: true}},
		"nothing to extend":          {func(f *fakeHost, _ *Address) { f.missing = true }, extension, answers{}},
		"bound":                      {func(_ *fakeHost, a *Address) { _ = a.Unbind() }, addition, answers{added: true, wasAbsent: true}},
		"removed by another program": {func(f *fakeHost, _ *Address) { f.missing = true }, addition, answers{wasAbsent: true, removedByOther: true}},
		"removed with its subnet": {func(f *fakeHost, _ *Address) {
			f.missing = true
			f.removedByUs = true
		}, addition, answers{wasAbsent: true}},
		"expired": {func(f *fakeHost, _ *Address) {
			f.pause(5 * s)
			f.missing = true
		}, addition, answers{added: true, wasAbsent: true}},
	} {
		f := newFakeHost()
		a := f.address()
		a.Put(verdict{addition, 5 * s, addition})
		test.event(f, a)
		r := a.Put(verdict{test.allowed, 5 * s, addition})
		assert.Equal(t, test.want, answers{r.Added(), r.Extended(), r.WasAbsent(), a.RemovedByOther(r)}, name)
	}
}

func TestAnAdoptedLeftoverIsExtendedOnlyWithinItsLifetime(t *testing.T) {
	const s = time.Second
	for pause, extended := range map[time.Duration]bool{3*s - 1: true, 3 * s: false} {
		f := newFakeHost()
		a := f.address()
		a.Adopt(NewLeftover(f, 3*s))
		assert.Equal(t, 3*s, a.Expiry())
		f.pause(pause)
		assert.Equal(t, extended, a.Put(KeepPermit(7*s)).Extended(), "after %s", pause)
		assert.Equal(t, !extended, f.unbound, "after %s", pause)
	}
}

// "Why there is one owner" in docs/internals/protocol.md rests on this. Other packages cannot reach these methods.
func TestOnlyPutGivesAnAddressALifetime(t *testing.T) {
	assert.ElementsMatch(t, []string{"Put: Bind", "Put: Refresh", "Put: Extend"}, source.Uses(t, "Bind", "Refresh", "Extend"))
}
