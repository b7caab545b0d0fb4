package vip

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/internal/clock"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Reasons why a keeper ends.
var (
	errNotKept     = cause.Reload.Errorf(`on_outage is not "keep" any more`)
	errNoFailover  = cause.Reload.Errorf(`on_outage = "failover" is not in effect any more`)
	errLockMoved   = cause.Outage.Errorf("the keys in Consul show that the lock has moved on")
	errLapsed      = cause.DeadProcess.Errorf("the address has left the kernel, and only the lock allows binding it")
	errOtherTenure = cause.Outage.Errorf("another host has had the lock meanwhile")
)

// errResumed ends a keeper without an unbind.
var errResumed = errors.New("the lock is held again")

// keeper serves an address after its hold has ended because Consul did not answer: on_outage = "keep". It extends
// what is bound and adds nothing, so this kernel has answered all along, and every proof of release fails. With
// "failover" it also serves what the deputy has bound, and leaves other members to the deputy.
type keeper struct {
	// Set before it starts, never changed.
	*VIP
	*binding
	ended   hold   // nil if it has never had the lock
	nonce   string // Keep in the tenure's record; empty if none names it
	rivals  *rivals
	cancel  context.CancelCauseFunc
	running sync.WaitGroup
}

// run serves until the address must go, or ctx ends.
func (k *keeper) run(ctx context.Context, listener link.Listener) (o outcome) {
	alive := k.loops.Add("keeper " + k.Config().Addr().String())
	defer alive.End()
	ready := watchReady(k.handover, k.nonce)
	defer ready.stop()
	defer k.startProbing()()
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	for o = k.refresh(); !o.done(); {
		alive.Turn(activeWatchdog)
		_, linkChanged := k.link.State()
		keys, keysChanged := k.locks.State()
		o = k.check(keys)
		if o.done() {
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
			o = k.refresh()
		case <-k.news.wake:
			o = k.onNews()
		case o = <-k.deputy.yield:
		case <-linkChanged:
		case <-keysChanged:
		}
	}
	return o
}

func (k *keeper) onNews() outcome {
	if k.news.take(mayBeForeign) {
		if err := k.address.Taken(); err != nil {
			return k.fitness.refused(err)
		}
	}
	if k.news.take(mayBeRemoved) {
		return k.refresh()
	}
	return outcome{}
}

// check ends the keeper if this host or Consul's latest answer no longer allows it.
func (k *keeper) check(keys *leasestate.State) outcome {
	if !k.Config().KeepOnOutage {
		return outcome{how: unkept, err: errNotKept}
	}
	if err := k.fitness.cannotKeep(); err != nil {
		return outcome{how: unkept, err: err}
	}
	switch {
	case k.deputy.on():
		return outcome{}
	case k.nonce == "":
		return outcome{how: unkept, err: errNoFailover}
	case !k.ended.ShowsKeeps(keys):
		return outcome{}
	}
	l, listed := keys.Locks[k.Config().Addr().String()]
	if (listed || !keys.Filtered) && !l.AllowsKeeping(k.locks.Node(), k.nonce) {
		return outcome{how: gaveWay, err: errLockMoved}
	}
	return outcome{}
}

// refresh extends the address's lifetime, unless that has ended.
func (k *keeper) refresh() outcome {
	if !k.inKernel() {
		return outcome{how: unkept, err: errLapsed}
	}
	switch extended, err := k.extend(k.Config().DeadMan); {
	case err != nil:
		return outcome{how: unkept, err: cause.Failure.Errorf("extending its lifetime: %w", err)}
	case !k.inKernel():
		return outcome{how: unkept, err: errLapsed}
	case !extended: // another program has removed it
		return outcome{how: unkept, err: cause.Conflict.Wrap(errLapsed)}
	}
	return outcome{}
}

// onClaim ends the keeper, unless the claim is that of another keeper which has to yield.
func (k *keeper) onClaim(claim announcer.Claim, keys *leasestate.State) outcome {
	here, _ := k.link.State()
	if d := k.deputy.active(); (d != nil && d.Settles(claim.MAC)) || k.rivals.outlasts(here.MAC, claim, keys) {
		return outcome{}
	}
	k.counts.conflicts.Add(1)
	return outcome{how: contested, err: &ConflictError{Addr: claim.Addr, MAC: claim.MAC, Received: claim.Received}}
}

// startProbing probes the kept address until stop is called. A keeper announces only once after a rival has fallen
// silent, for the clients on the rival's side.
func (k *keeper) startProbing() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var probing sync.WaitGroup
	if k.ended == nil && k.resets.enabled() {
		probing.Go(func() { k.resets.promptClients(ctx) })
	}
	if k.deputy.on() { // the deputy probes
		probing.Go(func() { _ = k.segment.announce(ctx, k.inKernel, k.deputy.announce) })
	}
	probing.Go(func() {
		for announced := time.Now(); ctx.Err() == nil; {
			round, over := context.WithTimeout(ctx, rivalInterval)
			if heard := k.rivals.lastHeard(k.handover.LastProbed()); heard.After(announced) && time.Since(heard) > rivalYields && !k.deputy.on() {
				announced = time.Now()
				_ = k.segment.announce(round, k.inKernel, nil) // its error is round's, or the link reports it
			}
			if !k.deputy.on() {
				_ = k.link.Wire.Probe(ctx, k.Config().Addr()) // the wire logs a frame that it cannot send
			}
			clock.Sleep(round, rivalInterval)
			over()
		}
	})
	return func() {
		cancel()
		probing.Wait()
	}
}

// release unbinds the address. The process continues whatever the reason: no other host could take its other addresses.
func (k *keeper) release(o outcome) {
	stops := !errors.Is(o.err, errOtherTenure) && o.how == holdEnded
	if stops && k.deputy.on() {
		k.deputy.prepare(context.Background(), o.err)
	}
	k.deputy.leaves()
	resetter := k.resets.prepare()
	failed := k.unbind()
	if failed == nil && o.how == gaveWay {
		k.segment.sendGaveWay(k.nonce)
	}
	if failed == nil {
		k.deputy.unbound()
	}
	k.kept.Store(nil)
	k.Update()
	end := lease.End{Kind: lease.SessionLost, Reason: o.err, Outage: true}
	if stops {
		end.Kind = lease.Stopped
	}
	k.events.left(o, end, false)
	k.enter(stateStandby, o.err.Error())
	resetter.start(failed != nil)
	logUnbind(k.core, failed, o.err, o.conflictFields(time.Now()))
}
