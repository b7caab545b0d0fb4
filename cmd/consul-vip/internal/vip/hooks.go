package vip

import (
	"context"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/history"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/hook"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Hooks runs the programs of the operator: *hook.Runner.
type Hooks interface {
	Post(e hook.Event)
	Await(ctx context.Context, e hook.Event)
	Timeout(kind config.HookEvent, addr netip.Addr) time.Duration
}

// event returns a hook event for this address.
func (v *VIP) event(kind config.HookEvent, reason string) hook.Event {
	return hook.Event{Kind: kind, Address: v.Config().Addr(), Node: v.locks.Node(), Reason: reason, Interface: v.link.Name}
}

// onAcquired runs the acquired hooks. With bind = false, the address is served only once they succeed.
func (v *VIP) onAcquired(t *tenure, reason string) {
	counted := status.Acquired
	switch {
	case t.victim != nil:
		counted = status.TookFromDead
	case t.previous.State == leasestate.RecordHandover:
		counted = status.Transferred
	}
	v.published.transitions[counted].Add(1)
	e := v.event(config.HookAcquired, reason)
	e.PreviousNode = t.previousNode()
	v.mode.post(e)
}

// onLeft runs the released, lost or conflict hooks.
func (v *VIP) onLeft(o outcome, end lease.Kind, reason string) {
	kind, counted := config.HookLost, status.Lost
	switch {
	case o.how == conflict, o.how == contested:
		kind, counted = config.HookConflict, status.Conflict
	case o.how == holdEnded && end != lease.LockLost && end != lease.SessionLost && end != lease.Taken:
		kind, counted = config.HookReleased, status.Released
	}
	v.published.transitions[counted].Add(1)
	v.mode.post(v.event(kind, reason))
}

// recordAcquired adds the beginning of a tenure to the history.
func (v *VIP) recordAcquired(t *tenure, f freed) {
	a := history.Acquisition{Addr: v.Config().Addr(), Previous: t.previous, Resumed: t.resumed, DownSince: f.since}
	switch a.Silent = t.victim != nil || len(f.silent) > len(t.previous.Silent); {
	case t.victim != nil:
		a.DownSince = t.victim.dead.Since
	case a.Silent:
		a.DownSince = time.Time{}
	}
	v.Recorder.Acquired(a)
}

// recordLeft adds an unbind to the history.
func (v *VIP) recordLeft(end lease.End, paused bool) {
	here, _ := v.link.State()
	d := history.Departure{Addr: v.Config().Addr(), Reason: end.Reason.Error(), LinkDown: !here.Up, Paused: paused, Outage: end.Outage}
	if _, d.Unfit = v.unfit(); end.Handover != nil {
		d.To = end.Handover.Node
	}
	v.Recorder.Left(d)
}

// prepare runs the pre_release hooks while the address is still served.
func (v *VIP) prepare(ctx context.Context, reason error) {
	v.hooks.Await(ctx, v.event(config.HookPreRelease, reason.Error()))
}

// onKept runs the acquired hooks again after a transfer was prepared but did not happen. The goroutine of Run may
// release the address concurrently.
func (v *VIP) onKept() {
	e := v.event(config.HookAcquired, "it was not given away after all")
	e.Still = true
	v.mode.post(e)
}

// setFailing sets, or with nil clears, the failure of a hook while the lock is held.
func (v *VIP) setFailing(err error) {
	v.updating.Lock()
	same := printable.Error(v.failing) == printable.Error(err)
	v.failing = err
	v.updating.Unlock()
	if !same {
		v.Update()
	}
}

// failingNow returns the error of setFailing.
func (v *VIP) failingNow() error {
	v.updating.Lock()
	defer v.updating.Unlock()
	return v.failing
}

// Require sets the results of the required checks, and runs the fit or unfit hooks. Only the loop calls it.
func (v *VIP) Require(unfit, unknown error) {
	v.fitness.require(unfit, unknown)
	kind, reason := config.HookFit, "all checks succeed"
	if unfit != nil {
		kind, reason = config.HookUnfit, unfit.Error()
	}
	switch {
	case !v.Config().Checked():
		v.lastFitnessHook = ""
	case unknown == nil && kind != v.lastFitnessHook:
		v.lastFitnessHook = kind
		v.hooks.Post(v.event(kind, reason))
	}
}
