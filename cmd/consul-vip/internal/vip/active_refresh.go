package vip

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/cause"
)

// errInterrupted ends a tenure whose address was away. Only a new takeover asks whether a member has stood in.
var errInterrupted = cause.DeadProcess.Errorf("the address has left the kernel, and another member may serve it without the lock")

// renew extends the address's lifetime, or queues a missing address for the bind semaphore.
func (a *active) renew(ctx context.Context) outcome {
	if a.address == nil {
		a.due = a.bindSem
		return outcome{}
	}
	return a.refresh(ctx)
}

// refresh extends the address's lifetime, and binds a missing address if the lock is certain. Otherwise this
// process may have been paused, and another node may own the address. Then it adds nothing to the kernel, and a
// bound address stays until its lifetime or the hold ends.
func (a *active) refresh(ctx context.Context) outcome {
	if !a.inKernel() && a.deputy.asks() {
		return outcome{how: unkept, err: errInterrupted}
	}
	if o := a.checkLapse(ctx); o.done() {
		return o
	}
	now, lifetime := a.Now(), kernelLifetime(a.Config(), a)
	lasts, expiring := a.inKernel(), lifetime < time.Second
	if a.outlastsHold() { // the lifetime may outlast the hold, but only a hold adds the address
		lifetime = a.Config().DeadMan
	}
	switch {
	case ctx.Err() != nil, lifetime < time.Second:
		return outcome{} // less than a second is left to extend it by
	case !lasts && (expiring || !a.Certain()):
		return a.drop("its lifetime has ended while the lock is not certain")
	case a.address == nil && (expiring || a.awaitsConfirmation()):
		return outcome{}
	case a.address == nil:
		return a.bindAgain(ctx, now, lifetime)
	case expiring || !a.Certain():
		return a.extendOnly(ctx, now, lifetime)
	}
	restored, err := a.address.Refresh(lifetime)
	if (errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.ENOMEM)) && a.inKernel() {
		a.log.Warn("could not extend the lifetime, trying again", "error", err)
		return a.verify(ctx, a.expiry(), true) // it may have been extended
	}
	if err != nil {
		return a.fitness.refused(err)
	}
	lasts = lasts && a.inKernel()
	if !lasts && a.deputy.asks() { // the kernel may have added the address
		return outcome{how: unkept, err: errInterrupted}
	}
	if o := a.verify(ctx, now+lifetime, restored || !lasts); o.done() || a.address == nil || !restored {
		return o
	}
	return a.onRestored(now, lasts && !a.address.RemovedByUs())
}

// checkLapse confirms the lock if the lifetime has ended although this process was running, as after a slow kernel
// request. If both Consul and this kernel were silent, another host may have the lock and the address.
func (a *active) checkLapse(ctx context.Context) outcome {
	ended := a.expiry()
	if a.address == nil || a.inKernel() || !a.Certain() || a.Remaining() < time.Second || a.confirm(ctx, a.Now()-ended) == nil {
		return outcome{}
	}
	a.doubted = a.Now()
	return a.drop("its lifetime has ended, and Consul does not answer")
}

// extendOnly extends the lifetime of an address without adding it. If another program has
// removed it meanwhile, it stays away until the lock is certain.
func (a *active) extendOnly(ctx context.Context, now, lifetime time.Duration) outcome {
	extended, err := a.extend(lifetime)
	switch {
	case err != nil:
		return a.fitness.refused(err)
	case !extended:
		return a.drop("it is missing while the lock is not certain")
	}
	return a.verify(ctx, now+lifetime, !a.inKernel())
}

// bindAgain binds an address that had to be unbound while the lock was not certain.
func (a *active) bindAgain(ctx context.Context, now, lifetime time.Duration) outcome {
	address, err := a.kernel.Bind(a.link.Index, a.Config().Prefix, lifetime)
	if err != nil {
		return a.fitness.refused(err)
	}
	a.address = address
	a.waiting.end(waitConfirmation)
	o := a.verify(ctx, now+lifetime, true)
	if a.address != nil {
		a.log.Info("bound the address again")
		a.announcing.restart.Set()
	}
	return o
}

// verify checks the clock and the lock after the kernel has set a new lifetime. It removes an address that
// may have been added while the lock was not certain, or after the hold had ended.
func (a *active) verify(ctx context.Context, until time.Duration, added bool) outcome {
	if (added && (!a.Certain() || ctx.Err() != nil)) || (a.Remaining() <= 0 && (added || !a.outlastsHold())) {
		return a.drop("the lock was not certain when the kernel had it")
	}
	a.setExpiry(until)
	return outcome{}
}

// drop unbinds the address until the lock is certain. The kernel may still have an address whose lifetime has
// ended, because lifetimes pause while the machine is suspended.
func (a *active) drop(reason string) outcome {
	if a.address == nil {
		return outcome{}
	}
	if err := a.unbind(); err != nil {
		return outcome{how: failed, err: cause.Failure.Wrap(err), unclean: true}
	}
	a.waiting.begin(waitConfirmation)
	a.log.Warn("unbound the address until Consul confirms the lock", "reason", reason)
	return outcome{}
}

// onRestored handles a refresh that added a missing address. byOther says that another program had removed it.
func (a *active) onRestored(now time.Duration, byOther bool) outcome {
	a.announcing.restart.Set()
	if !byOther {
		a.log.Info("bound the address again")
		return outcome{}
	}
	a.rebound = append(a.rebound, now)
	a.counts.rebinds.Add(1)
	if n := len(a.rebound); n >= rebindLimit && now-a.rebound[n-rebindLimit] < rebindWindow {
		return outcome{how: addressLost,
			err: fmt.Errorf("%w: it was removed %d times within %s", ErrAddressLost, rebindLimit, rebindWindow)}
	}
	a.log.Warn("another program removed the address, bound it again", "times", len(a.rebound))
	return outcome{}
}

// checkIsolation unbinds the address if neither the wire nor Consul answers. Another host may have stolen the
// lock, and both would answer once the partition heals. The address is bound again if Consul confirms the lock.
// Silence on a segment without witnesses proves nothing.
func (a *active) checkIsolation(ctx context.Context) (o outcome) {
	if a.address == nil || a.doubted != 0 || !a.link.HeardNobody() {
		return outcome{}
	}
	if a.outlastsHold() && a.link.DeadEnd(false) == nil { // it would stay down for the whole outage, so wait as a keeper does
		return outcome{}
	}
	source, w := a.segment.source(), a.segment.witnesses("")
	if !source.IsValid() || w.None() {
		return outcome{}
	}
	if a.link.Wire.Witnessed(ctx, source, w) || a.confirm(ctx, 0) == nil || ctx.Err() != nil {
		return outcome{}
	}
	if !a.link.HeardNobody() { // the wire has returned during the wait for Consul, and would bring a successor's claim
		return outcome{}
	}
	a.doubted = a.Now()
	return a.drop("this host hears nobody on the wire, and Consul does not answer")
}

// awaitsConfirmation reports whether the lock is unconfirmed since a.doubted, and requests a confirmation.
func (a *active) awaitsConfirmation() bool {
	if a.doubted == 0 {
		return false
	}
	now, cancel := context.WithCancel(context.Background())
	cancel() // the answer is awaited elsewhere
	if a.Confirm(now, a.doubted) != nil {
		return true
	}
	a.doubted = 0
	return false
}
