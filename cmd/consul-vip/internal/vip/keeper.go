package vip

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Reasons why a keeper ends.
var (
	errNotKept     = errors.New(`on_outage is not "keep" any more`)
	errLockMoved   = errors.New("the keys in Consul show that the lock has moved on")
	errLapsed      = errors.New("the address has left the kernel, and only the lock allows binding it")
	errOtherTenure = errors.New("another host has had the lock meanwhile")
)

// keeper serves an address after its hold has ended because Consul did not answer: on_outage = "keep". It extends
// what is bound and adds nothing, so this kernel has answered all along, and every proof of release fails.
type keeper struct {
	// Set by beginKeeping, never changed.
	*VIP
	ended   hold
	nonce   string // Keep in the tenure's record
	address Address
	rivals  *rivals
	cancel  context.CancelCauseFunc
	running sync.WaitGroup

	until atomic.Int64 // as in active
}

// errResumed ends a keeper without an unbind.
var errResumed = errors.New("the lock is held again")

// keeps returns the nonce of a tenure that may outlast its hold, or an empty string.
func (v *VIP) keeps(h hold) string {
	if !v.Config().KeepOnOutage {
		return ""
	}
	return h.Keeps()
}

// Keeping reports whether this host serves the address without its lock.
func (v *VIP) Keeping() bool { return v.published.keeper.Load() != nil }

// cannotKeep returns why this host must not serve the address without Consul, or nil.
func (v *VIP) cannotKeep() error {
	if err := v.link.Unusable(); err != nil {
		return err
	}
	if ineligible, unfit := v.unfit(); ineligible && unfit != nil {
		return unfit
	}
	return v.link.DeadEnd(false)
}

// setMayKeep counts this address among those for which the process outlives an outage. That holds for a standby too: a
// new process would not know of the outage, and would not leave the locks to their keepers.
func (v *VIP) setMayKeep(may bool) {
	switch was := v.published.mayKeep.Swap(may); {
	case may && !was:
		v.keepable.Add(1)
	case was && !may:
		v.keepable.Add(-1)
	}
}

// beginKeeping passes the address from a tenure that an outage has ended to a keeper, if it may be kept.
func (v *VIP) beginKeeping(a *active, o outcome, handover link.Handover) bool {
	nonce := v.keeps(a)
	if o.how != holdEnded || !a.Ended().Outage || nonce == "" || a.address == nil || !a.inKernel() {
		return false
	}
	listener := v.link.Wire.Listen(v.Config().Addr())
	a.announcing.stop()
	ctx, cancel := context.WithCancelCause(context.Background())
	k := &keeper{VIP: v, ended: a.hold, nonce: nonce, address: a.address, cancel: cancel}
	k.rivals = &rivals{silent: a.StillSilent()}
	k.until.Store(a.until.Load())
	v.keeper = k
	v.published.keeper.Store(k)
	v.Update()
	v.enter(stateKeeping, a.Ended().Reason.Error())
	v.log.Warn("keeping the address without its lock, because Consul does not answer")
	k.running.Go(func() {
		defer listener.Close()
		if o := k.run(ctx, listener, handover); !errors.Is(o.err, errResumed) {
			k.release(o)
		}
	})
	return true
}

// endKeeper ends and joins the keeper, if there is one. After errResumed it returns the address if it is still bound.
func (v *VIP) endKeeper(reason error) (b binding) {
	k := v.keeper
	if k == nil {
		return binding{}
	}
	k.cancel(reason)
	k.running.Wait()
	v.keeper = nil
	if until := time.Duration(k.until.Load()); until != 0 {
		b = binding{k.address, until}
	}
	return b
}

// resume ends the keeper at the start of a tenure. It returns the kept address if the lock has had no other holder.
func (v *VIP) resume(t *tenure) (f freed, b binding) {
	if k := v.keeper; k == nil || t.previous.State != leasestate.RecordHeld || t.previous.Keep != k.nonce {
		return f, v.endKeeper(errOtherTenure)
	}
	f.since, f.unanswered = time.Now(), t.previous.PreviousOwners().Without(v.locks.Node()).All()
	b = v.endKeeper(errResumed)
	t.resumed = b.address != nil
	return f, b
}

// run serves until the address must go, or ctx ends.
func (k *keeper) run(ctx context.Context, listener link.Listener, handover link.Handover) (o outcome) {
	alive := k.loops.Add("keeper " + k.Config().Addr().String())
	defer alive.End()
	ready := watchReady(handover, k.nonce)
	defer ready.stop()
	defer k.startProbing(handover)()
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	for o = k.extend(); !o.done(); {
		alive.Turn(activeWatchdog)
		_, linkChanged := k.link.State()
		keys, keysChanged := k.locks.State()
		if o = k.check(keys); o.done() {
			break
		}
		select {
		case <-ctx.Done():
			o = outcome{how: holdEnded, err: context.Cause(ctx)}
		case claim := <-listener.Claims():
			o = k.onClaim(claim, keys)
		case <-ready.heard:
			o = outcome{how: gaveWay, err: errGaveWay}
		case <-tick.C:
			o = k.extend()
		case <-k.missing:
			o = k.extend()
		case <-k.taken:
			if err := k.address.Taken(); err != nil {
				o = k.refused(err)
			}
		case <-k.changed:
		case <-linkChanged:
		case <-keysChanged:
		}
	}
	return o
}

// check ends the keeper if this host or Consul's latest answer no longer allows it.
func (k *keeper) check(keys *leasestate.State) outcome {
	if !k.Config().KeepOnOutage {
		return outcome{how: unkept, err: errNotKept}
	}
	if err := k.cannotKeep(); err != nil {
		return outcome{how: unkept, err: err}
	}
	if !k.ended.ShowsKeeps(keys) {
		return outcome{}
	}
	l, listed := keys.Locks[k.Config().Addr().String()]
	if (listed || !keys.Filtered) && !l.AllowsKeeping(k.locks.Node(), k.nonce) {
		return outcome{how: gaveWay, err: errLockMoved}
	}
	return outcome{}
}

// extend extends the address's lifetime. After a suspend the kernel may still have an address that others have
// found free, so the lifetime also counts on the hold's clock.
func (k *keeper) extend() outcome {
	now, lifetime := k.ended.Now(), k.Config().DeadMan
	if !k.inKernel() {
		return outcome{how: unkept, err: errLapsed}
	}
	switch extended, err := k.address.Extend(lifetime); {
	case err != nil:
		return outcome{how: unkept, err: fmt.Errorf("extending its lifetime: %w", err)}
	case !extended || !k.inKernel():
		return outcome{how: unkept, err: errLapsed}
	}
	k.until.Store(int64(now + lifetime))
	return outcome{}
}

func (k *keeper) inKernel() bool { return int64(k.ended.Now()) < k.until.Load() }

// onClaim ends the keeper, unless the claim is that of another keeper which has to yield.
func (k *keeper) onClaim(claim announcer.Claim, keys *leasestate.State) outcome {
	here, _ := k.link.State()
	if k.rivals.outlasts(here.MAC, claim, keys) {
		return outcome{}
	}
	k.published.conflicts.Add(1)
	return outcome{how: contested, err: &ConflictError{Addr: claim.Addr, MAC: claim.MAC, Received: claim.Received}}
}

// release unbinds the address. The process continues whatever the reason: no other host could take its other addresses.
func (k *keeper) release(o outcome) {
	k.until.Store(0)
	resetter := k.newResetter()
	failed := k.address.Unbind()
	if failed == nil && o.how == gaveWay {
		k.sendGaveWay(k.nonce)
	}
	k.published.keeper.Store(nil)
	k.Update()
	end := lease.SessionLost
	if !errors.Is(o.err, errOtherTenure) && o.how == holdEnded {
		end = lease.Stopped
	}
	k.recordLeft(lease.End{Reason: o.err, Outage: true}, false)
	k.onLeft(o, end, o.err.Error())
	k.enter(stateStandby, o.err.Error())
	resetter.start(failed != nil)
	k.logUnbind(failed, o.err, o.conflictFields(time.Now()))
}
