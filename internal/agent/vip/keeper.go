package vip

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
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

// keeper serves an address after its hold has ended because Consul did not answer: on_outage = "keep". It only extends
// the lifetime, so this kernel has answered all along, and every proof of release fails. With "failover" it also serves
// an address that the deputy has bound, and the deputy deals with the other members.
type keeper struct {
	// Set before it starts, never changed.
	vip      *VIP
	binding  *binding
	lastHold hold   // nil for a stand-in, and if adopted
	adopted  bool   // the previous process has served the address
	nonce    string // by which the lock's record names this keeper; empty if none does
	cancel   context.CancelCauseFunc

	rivals rivals
	done   sync.WaitGroup
}

func (k *keeper) standsIn() bool { return k.lastHold == nil && !k.adopted }

// run serves until the address must go, or ctx ends.
func (k *keeper) run(ctx context.Context, listener link.Listener) (o outcome) {
	v := k.vip
	alive := v.env.loops.Add("keeper " + v.Config().Addr().String())
	defer alive.End()
	ready := watchReady(v.handover, k.nonce)
	defer ready.stop()
	renewed := latest.NewWake()
	defer k.startProbing(v.deputy.mode(), renewed)()
	last, _ := v.Link().State()
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	for o = k.refresh(); !o.done(); {
		alive.Turn(activeWatchdog)
		here, linkChanged := v.Link().State()
		keys, keysChanged := v.env.locks.State()
		o = k.check(v.deputy.mode(), keys)
		if o.done() {
			break
		}
		if here.Up && here.Renewed != last.Renewed {
			last = here
			renewed.Set()
		}
		select {
		case <-ctx.Done():
			o = outcome{how: holdEnded, err: context.Cause(ctx)}
		case claim := <-listener.Claims():
			o = k.onClaim(v.deputy.mode(), claim, keys)
		case <-ready.heard:
			o = outcome{how: gaveWay, err: errGaveWay}
		case <-tick.C:
			o = k.refresh()
		case <-v.news.wake:
			o = k.onNews()
		case o = <-v.deputy.yield:
		case <-linkChanged:
		case <-keysChanged:
		}
	}
	return o
}

func (k *keeper) onNews() outcome {
	if k.vip.news.take(mayBeForeign) {
		if err := k.binding.address.Taken(); err != nil {
			return k.vip.fitness.refused(err)
		}
	}
	if k.vip.news.take(mayBeRemoved) {
		return k.refresh()
	}
	return outcome{}
}

// check ends the keeper if this host or Consul's latest answer no longer allows it.
func (k *keeper) check(mode outageMode, keys *leasestate.State) outcome {
	if !mode.keep {
		return outcome{how: cannotKeep, err: errNotKept}
	}
	if err := k.vip.fitness.cannotKeep(); err != nil {
		return outcome{how: cannotKeep, err: err}
	}
	switch {
	case mode.failsOver(): // the deputy reads the keys
		return outcome{}
	case k.nonce == "":
		return outcome{how: cannotKeep, err: errNoFailover}
	case !k.adopted && !k.lastHold.ShowsKeeps(keys): // they are older than this keeper's record
		return outcome{}
	}
	l, listed := keys.Locks[k.vip.Config().Addr().String()]
	if (listed || !keys.Filtered) && !l.AllowsKeeping(k.vip.env.locks.Node(), k.nonce) {
		return outcome{how: gaveWay, err: errLockMoved}
	}
	return outcome{}
}

// refresh extends the address's lifetime, unless that has ended.
func (k *keeper) refresh() outcome {
	switch r := k.binding.put(keepPermit{k.vip.Config().DeadMan}); {
	case r.refused != nil:
		return outcome{how: cannotKeep, err: cause.Failure.Errorf("extending its lifetime: %w", r.refused)}
	case r.removal == foundMissing:
		return outcome{how: cannotKeep, err: cause.Conflict.Wrap(errLapsed)}
	case r.removal != notRemoved:
		return outcome{how: cannotKeep, err: errLapsed}
	}
	return outcome{}
}

// onClaim ends the keeper, unless the claim is that of another keeper which has to yield.
func (k *keeper) onClaim(mode outageMode, claim announcer.Claim, keys *leasestate.State) outcome {
	here, _ := k.vip.Link().State()
	if mode.settles(claim) || k.rivals.outlasts(here.MAC, claim, keys) {
		return outcome{}
	}
	k.vip.events.conflicts.Add(1)
	return outcome{how: contested, err: &ConflictError{Addr: claim.Addr, MAC: claim.MAC, Received: claim.Received}}
}

// startProbing starts the goroutines that send the keeper's frames, until stop is called. They announce the address when
// renewed is set.
func (k *keeper) startProbing(mode outageMode, renewed latest.Wake) (stop func()) {
	v := k.vip
	ctx, cancel := context.WithCancel(context.Background())
	var sending sync.WaitGroup
	if k.standsIn() && v.resets.enabled() {
		sending.Go(func() { v.resets.promptClients(ctx) })
	}
	if mode.failsOver() {
		sending.Go(func() { _ = v.segment.announce(ctx, k.binding.inKernel, v.deputy.reannounce) })
	}
	sending.Go(func() { k.probeForRivals(ctx, renewed) })
	return func() {
		cancel()
		sending.Wait()
	}
}

// probeForRivals probes the kept address until ctx ends, unless the deputy does that. It announces the address once after
// a rival has fallen silent, for the clients on the rival's side, and after the link was renewed.
func (k *keeper) probeForRivals(ctx context.Context, renewed latest.Wake) {
	v := k.vip
	for announced, due := time.Now(), false; ctx.Err() == nil; {
		round, over := context.WithTimeout(ctx, rivalInterval)
		if !v.deputy.mode().failsOver() {
			heard := k.rivals.lastHeard(v.handover.LastProbed())
			if due || heard.After(announced) && time.Since(heard) > rivalYields {
				announced = time.Now()
				_ = v.segment.announce(round, k.binding.inKernel, renewed) // it ends with the round; the link reports other errors
			}
			_ = v.Link().Wire.Probe(ctx, v.Config().Addr()) // the wire logs a frame that it cannot send
		} else if due {
			v.deputy.reannounce.Set()
		}
		select {
		case <-round.Done():
			due = false
		case <-renewed:
			due = true
		}
		over()
	}
}

// isStop reports whether a keeper has ended because its VIP has.
func isStop(o outcome) bool { return o.how == holdEnded && !errors.Is(o.err, errOtherTenure) }

// prepareStop runs the pre_release hooks if the keeper is stopped and another member can take over.
func (k *keeper) prepareStop(o outcome, mode outageMode) {
	if isStop(o) && mode.failsOver() {
		k.vip.deputy.prepare(context.Background(), o.err)
	}
}

// release unbinds the address. The process continues whatever the reason: no other host could take its other addresses.
func (k *keeper) release(o outcome) {
	v := k.vip
	v.deputy.beforeUnbind()
	resetter := v.resets.prepare()
	lapsed := k.binding.expiry() != 0 && !k.binding.inKernel() // a refresh that has unbound it gives its own reason
	failed := k.binding.unbind()
	if failed == nil && o.how == gaveWay {
		v.segment.sendGaveWay(k.nonce)
	}
	if failed == nil {
		v.deputy.mode().signalStopped()
	}
	v.keepNonce.Store(nil)
	v.Update()
	end := lease.End{Kind: lease.SessionLost, Reason: o.err, Outage: true}
	if isStop(o) {
		end.Kind = lease.Stopped
	}
	v.events.left(o, end, unbinding{paused: lapsed, lapsed: lapsed})
	v.state.enter(stateStandby, o.err.Error())
	resetter.start(failed != nil)
	v.logUnbind(failed, o.err, o.conflictFields(time.Now()))
}
