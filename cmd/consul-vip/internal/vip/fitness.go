package vip

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/netif"
)

// After a failure, this host is ineligible for shortestBackOff. Each further failure doubles that, up to
// longestBackOff; a minute of service resets it.
const (
	shortestBackOff = time.Second
	longestBackOff  = time.Minute
)

// ErrNotChecked means that a required check has no result yet.
var ErrNotChecked = errors.New("the check has not run yet")

// fitness knows why this host cannot serve an address, or should not. It is safe for concurrent use.
type fitness struct {
	*core

	mu      sync.Mutex // guards all following fields
	foreign error      // another program of this host has bound the address
	failing error      // a service that the address requires is not fit
	unknown error      // a required check has no result yet
	failure error      // until retry fires
	backOff time.Duration
	retry   *time.Timer
	retryAt time.Time
}

// unable returns why the host could not serve the address now, or nil.
func (f *fitness) unable() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return cmp.Or(f.link.Unusable(), f.foreign, f.failure, f.unknown)
}

// ineligible is unable, with the failing checks that rule this host out.
func (f *fitness) ineligible() error {
	why := f.unable()
	if ineligible, unfit := f.unfit(); why == nil && ineligible {
		return unfit
	}
	return why
}

// unfit returns why other hosts should serve the address rather than this one, or nil, and whether that
// makes this host ineligible.
func (f *fitness) unfit() (ineligible bool, reason error) {
	reason, _ = f.required()
	if reason == nil {
		if deadEnd := f.link.DeadEnd(f.held.Load() != nil); deadEnd != nil {
			return false, deadEnd
		}
	}
	return f.Config().WhenNoneFit == config.NoneFitRelease, reason
}

// cannotKeep returns why this host must not serve the address without Consul, or nil.
func (f *fitness) cannotKeep() error {
	if err := f.link.Unusable(); err != nil {
		return err
	}
	if ineligible, unfit := f.unfit(); ineligible && unfit != nil {
		return unfit
	}
	return f.link.DeadEnd(false)
}

// required returns why a required check fails, and why one has no result yet. Each may be nil.
func (f *fitness) required() (unfit, unknown error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failing, f.unknown
}

// require sets the results of required.
func (f *fitness) require(unfit, unknown error) {
	f.mu.Lock()
	same := printable.Error(f.failing) == printable.Error(unfit) && printable.Error(f.unknown) == printable.Error(unknown)
	f.failing, f.unknown = unfit, unknown
	f.mu.Unlock()
	if !same {
		f.update()
	}
}

// isForeign reports whether another program is known to have bound the address.
func (f *fitness) isForeign() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.foreign != nil
}

// setForeign notes that another program has bound the address, or with nil that none has.
func (f *fitness) setForeign(err error) {
	f.mu.Lock()
	same := (f.foreign == nil) == (err == nil)
	f.foreign = err
	f.mu.Unlock()
	if same {
		return
	}
	f.update()
	if err != nil {
		f.log.Error("another program of this host has bound the address", "error", err)
	} else {
		f.log.Info("eligible again")
	}
}

// recheckForeign reads from the kernel whether another program has bound the address. With bind = false it may.
func (f *fitness) recheckForeign() {
	if f.Config().Unbound {
		return
	}
	if err := f.kernel.Foreign(f.Config().Zoned()); err == nil || errors.Is(err, netif.ErrForeign) {
		f.setForeign(err)
	}
}

// boundByOther is the outcome when another program has bound the address. This host still answers for it, and is
// not eligible until that program removes it.
func (f *fitness) boundByOther(err error) outcome {
	f.setForeign(err)
	return outcome{how: foreign, err: cause.Conflict.Wrap(err), unclean: true}
}

// refused is the outcome of a failed bind or refresh.
func (f *fitness) refused(err error) outcome {
	switch {
	case errors.Is(err, netif.ErrForeign):
		return f.boundByOther(err)
	case errors.Is(err, netif.ErrIPv6Disabled):
		return f.leaveToOthers("the interface takes no IPv6 address", err)
	case errors.Is(err, netif.ErrNoInterface):
		return f.interfaceGone()
	}
	return outcome{how: failed, err: cause.Failure.Wrap(err)}
}

// unproved is the outcome of a failed proof. If no frame can be sent although the link is up, this host backs off:
// it may rank first, and would acquire the lock again and again.
func (f *fitness) unproved(err error) outcome {
	switch {
	case errors.Is(err, announcer.ErrNotSent):
		return f.leaveToOthers("no frame can be sent", err)
	case errors.Is(err, announcer.ErrClosed): // any other failure of the wire ends the process
		return f.interfaceGone()
	}
	return outcome{how: failed, err: cause.Failure.Wrap(err)}
}

// interfaceGone is the outcome if the kernel or the wire reports a deleted interface before the link does. The
// back-off lasts until the agent has replaced this VIP.
func (f *fitness) interfaceGone() outcome {
	f.fail(announcer.ErrInterfaceGone)
	return outcome{how: linkDown, err: cause.LostLink.Wrap(announcer.ErrInterfaceGone)}
}

// leaveToOthers starts a back-off after a failure that affects only this address.
func (f *fitness) leaveToOthers(reason string, err error) outcome {
	backOff := f.fail(err)
	f.log.Warn(reason+", leaving the address to others", "for", backOff.String(), "error", err)
	return outcome{how: unable, err: cause.LostLink.Wrap(err)}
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
	f.update()
	return backOff
}

func (f *fitness) retryNow() {
	f.mu.Lock()
	f.failure = nil
	f.mu.Unlock()
	f.update()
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

// served resets the back-off if the address was served for long enough.
func (f *fitness) served(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if d >= longestBackOff {
		f.backOff = 0
	}
}

// close stops the timer. A retry that has fired may still call update.
func (f *fitness) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.retry != nil {
		f.retry.Stop()
	}
}
