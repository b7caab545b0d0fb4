package vip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/clock"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/netif"
)

// longestGap is the longest time between two clock readings of a process that runs normally. A kernel
// request that takes longer counts as a pause.
const longestGap = lease.LongestGap

// Kernel binds addresses to interfaces: *netif.Host. Foreign returns a *netif.ForeignError if another program has
// bound the address.
type Kernel interface {
	Bind(ifindex int, p netip.Prefix, lifetime time.Duration) (Address, error)
	Foreign(addr netip.Addr) error
	Own(mac net.HardwareAddr) (bool, error)
}

// Address is an address while it is bound: *netif.Address.
type Address interface {
	Refresh(lifetime time.Duration) (restored bool, err error) // adds the address if it is missing
	Extend(lifetime time.Duration) (extended bool, err error)  // never adds it
	RemovedByUs() bool                                         // why the last Refresh may have had to add it
	Taken() error
	Unbind() error
}

// binding is a bound address. The kernel removes it at until, on the hold's clock.
type binding struct {
	address Address
	until   time.Duration
}

// semaphore has an element for each goroutine that holds it.
type semaphore chan struct{}

// acquire waits for the semaphore until ctx ends. Call release in both cases.
func (s semaphore) acquire(ctx context.Context) (release func()) {
	select {
	case s <- struct{}{}:
		return func() { <-s }
	case <-ctx.Done():
		return func() {}
	}
}

// concurrentBinds limits concurrent binds, so that each takes less than longestGap even in a slow kernel.
const concurrentBinds = 32

// bind binds the address while the lock is certain. It confirms the lock after the wait for the semaphore. If the
// kernel is too slow, it unbinds and retries with twice the limit.
func (v *VIP) bind(ctx context.Context, t *tenure, handover link.Handover) (b binding, o outcome) {
	v.waiting.begin(waitKernel)
	defer v.bindSem.acquire(ctx)()
	for limit := longestGap; b.address == nil && !o.done(); limit *= 2 {
		v.waiting.begin(waitConfirmation)
		if left := kernelLifetime(v.Config(), t); left < time.Second {
			clock.Sleep(ctx, max(t.Remaining(), refreshInterval)) // the deadline moves, or ends the hold
		}
		if ctx.Err() != nil || t.confirmForBind(ctx, handover) != nil {
			return binding{}, outcome{how: holdEnded}
		}
		b, o = v.bindOnce(ctx, t, limit)
	}
	return b, o
}

// maxConfirmations limits how often probes that keep arriving delay a bind. A rival's probes need only the first.
const maxConfirmations = 3

// confirmForBind confirms the lock unless that has happened lately, and after the last probe of another host. If
// the lock was lost unseen, its next holder probes this host before it binds, and would find the address free.
func (t *tenure) confirmForBind(ctx context.Context, handover link.Handover) error {
	probed := handover.LastProbed()
	for range maxConfirmations {
		if err := t.Confirm(ctx, t.Now()-min(time.Since(probed), longestGap)); err != nil {
			return err
		}
		last := handover.LastProbed()
		if !last.After(probed) {
			break
		}
		probed = last
	}
	return nil
}

// bindOnce checks the clock and the lock before and after it binds the address. It returns no binding if
// it was too late, or if a host that counted as dead may be back.
func (v *VIP) bindOnce(ctx context.Context, t *tenure, limit time.Duration) (binding, outcome) {
	began, lifetime := t.Now(), kernelLifetime(v.Config(), t)
	if !t.Certain() || lifetime < time.Second || ctx.Err() != nil {
		return binding{}, outcome{}
	}
	if t.victim != nil && t.victim.sure && !v.stillDead(t.victim) {
		return binding{}, outcome{how: mayBeBack}
	}
	v.drainEvents()
	v.waiting.begin(waitKernel)
	v.alive.Turn(activeWatchdog)
	defer v.alive.Wait()
	address, err := v.kernel.Bind(v.link.Index, v.Config().Prefix, lifetime)
	took := t.Now() - began
	switch {
	case errors.Is(err, netif.ErrForeign):
		o := v.boundByOther(err)
		v.mode.recheckForeign()
		return binding{}, o
	case err != nil:
		return binding{}, v.refused(err)
	case took <= limit && t.Certain() && t.Remaining() > 0 && ctx.Err() == nil:
		return binding{address, began + lifetime}, outcome{}
	}
	v.log.Warn("unbinding the address, the kernel took too long", "took", took.String())
	if err := address.Unbind(); err != nil {
		return binding{}, outcome{how: failed, err: err, unclean: true}
	}
	return binding{}, outcome{}
}

// refused is the outcome of a failed bind or refresh.
func (v *VIP) refused(err error) outcome {
	switch {
	case errors.Is(err, netif.ErrForeign):
		return v.boundByOther(err)
	case errors.Is(err, netif.ErrIPv6Disabled):
		return v.leaveToOthers("the interface takes no IPv6 address", err)
	case errors.Is(err, netif.ErrNoInterface):
		return v.interfaceGone()
	}
	return outcome{how: failed, err: err}
}

// interfaceGone is the outcome if the kernel or the wire reports a deleted interface before the link does. The
// back-off lasts until the agent has replaced this VIP.
func (v *VIP) interfaceGone() outcome {
	v.fitness.fail(announcer.ErrInterfaceGone)
	return outcome{how: linkDown, err: announcer.ErrInterfaceGone}
}

// drainEvents drops the events of the time before the address is bound.
func (v *VIP) drainEvents() {
	v.missing.Clear()
	v.taken.Clear()
}

// boundByOther is the outcome when another program has bound the address. This host still answers for it, and is
// not eligible until that program removes it.
func (v *VIP) boundByOther(err error) outcome {
	v.setForeign(err)
	return outcome{how: foreign, err: err, unclean: true}
}

// setForeign notes that another program has bound the address, or with nil that none has.
func (v *VIP) setForeign(err error) {
	switch differs := v.fitness.setForeign(err); {
	case differs && err != nil:
		v.log.Error("another program of this host has bound the address", "error", err)
	case differs:
		v.log.Info("eligible again")
	}
}

// kernelLifetime is the time, in whole seconds, after which the kernel removes the
// address if this process does not refresh it. It ends before the hold deadline.
func kernelLifetime(cfg *config.VIP, held hold) time.Duration {
	return min(cfg.DeadMan, held.Remaining()).Truncate(time.Second)
}

// OnRemoved reports that the kernel has removed the address from an interface. Only the loop calls it.
func (v *VIP) OnRemoved(ifindex int) {
	if v.link.Index == ifindex {
		v.missing.Set()
	}
	if v.fitness.isForeign() {
		v.mode.recheckForeign()
	}
}

// OnForeign reports that another program has bound the address. An active VIP checks the kernel itself, and a
// pending bind fails. Only the loop calls it.
func (v *VIP) OnForeign() {
	v.taken.Set()
	if v.state.get() == stateStandby {
		v.mode.recheckForeign()
	}
}
