package vip

import (
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/printable"
)

// After a failure, this host is ineligible for shortestBackOff. Each further failure doubles that, up to
// longestBackOff; a minute of service resets it.
const (
	shortestBackOff = time.Second
	longestBackOff  = time.Minute
)

// Ineligible returns why this host could not serve the address now, or nil.
func (v *VIP) Ineligible() error {
	if err := v.link.Unusable(); err != nil {
		return err
	}
	return v.fitness.reason()
}

// whyIneligible is [VIP.Ineligible] with the failing checks that rule this host out.
func (v *VIP) whyIneligible() error {
	why := v.Ineligible()
	if ineligible, unfit := v.unfit(); why == nil && ineligible {
		return unfit
	}
	return why
}

// unfit returns why other hosts should serve the address rather than this one, or nil, and whether that
// makes this host ineligible.
func (v *VIP) unfit() (ineligible bool, reason error) {
	reason, _ = v.fitness.required()
	if reason == nil {
		if deadEnd := v.link.DeadEnd(v.published.tenure.Load() != nil); deadEnd != nil {
			return false, deadEnd
		}
	}
	return v.Config().WhenNoneFit == config.NoneFitRelease, reason
}

// fitness holds why this host cannot serve an address, apart from its link. It is safe for concurrent use.
type fitness struct {
	changed func() // called after each change

	mu      sync.Mutex // guards all following fields
	foreign error      // another program of this host has bound the address
	unfit   error      // a service that the address requires is not fit
	unknown error      // a required check has no result yet
	failure error      // until retry fires
	backOff time.Duration
	retry   *time.Timer
	retryAt time.Time
}

// reason returns why the host cannot serve the address, or nil.
func (f *fitness) reason() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.foreign != nil:
		return f.foreign
	case f.failure != nil:
		return f.failure
	}
	return f.unknown
}

// required returns why a required check fails, and why one has no result yet. Each may be nil.
func (f *fitness) required() (unfit, unknown error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unfit, f.unknown
}

// backOffLeft returns the remaining back-off after a failure.
func (f *fitness) backOffLeft() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failure == nil {
		return 0
	}
	return max(time.Until(f.retryAt), 0)
}

// require sets the results of required.
func (f *fitness) require(unfit, unknown error) {
	f.mu.Lock()
	same := printable.Error(f.unfit) == printable.Error(unfit) && printable.Error(f.unknown) == printable.Error(unknown)
	f.unfit, f.unknown = unfit, unknown
	f.mu.Unlock()
	if !same {
		f.changed()
	}
}

// isForeign reports whether another program is known to have bound the address.
func (f *fitness) isForeign() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.foreign != nil
}

// setForeign sets or, with nil, clears that another program has bound the address.
func (f *fitness) setForeign(err error) (differs bool) {
	f.mu.Lock()
	differs = (f.foreign == nil) != (err == nil)
	f.foreign = err
	f.mu.Unlock()
	if differs {
		f.changed()
	}
	return differs
}

// fail makes this host ineligible for a back-off, and returns its length.
func (f *fitness) fail(reason error) time.Duration {
	f.mu.Lock()
	f.backOff = min(max(2*f.backOff, shortestBackOff), longestBackOff)
	backOff := f.backOff
	f.failure = reason
	if f.retry != nil {
		f.retry.Stop()
	}
	f.retry, f.retryAt = time.AfterFunc(backOff, f.retryNow), time.Now().Add(backOff)
	f.mu.Unlock()
	f.changed()
	return backOff
}

func (f *fitness) retryNow() {
	f.mu.Lock()
	f.failure = nil
	f.mu.Unlock()
	f.changed()
}

// served resets the back-off if the address was served for long enough.
func (f *fitness) served(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if d >= longestBackOff {
		f.backOff = 0
	}
}

// close stops the timer. A retry that has fired may still call changed.
func (f *fitness) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.retry != nil {
		f.retry.Stop()
	}
}

// ErrNotChecked means that a required check has no result yet.
var ErrNotChecked = errors.New("the check has not run yet")
