package agent

import (
	"context"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/hook"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// hooks runs the programs of the operator: *hook.Runner.
type hooks interface {
	Post(e hook.Event)
	Await(ctx context.Context, e hook.Event)
	Timeout(kind config.HookEvent, addr netip.Addr) time.Duration
}

// hookRunner runs hooks for all addresses: *hook.Runner.
type hookRunner interface {
	hooks
	Set(hooks []config.Hook, vips []config.VIP)
	Runs() map[string]hook.Runs
	Longest() time.Duration
	Run(ctx context.Context) error
}

// event is something that happens to the address on this host now.
func (v *vip) event(kind config.HookEvent, reason string) hook.Event {
	return hook.Event{Kind: kind, Address: v.cfg().Addr(), Node: v.locks.Node(), Reason: reason, Interface: v.link.Name}
}

// onAcquired runs the hooks for an address that this host serves from now on. One that is
// not bound here is served only once they have succeeded.
func (v *vip) onAcquired(t *tenure, reason string) {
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

// onLeft runs the hooks for an address that this host serves no more.
func (v *vip) onLeft(o outcome, end lease.Kind, reason string) {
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

// previousNode is the node that had the address before; empty: none, or unknown.
func (t *tenure) previousNode() string {
	switch {
	case t.previous.State == leasestate.RecordHandover:
		return t.previous.From
	case t.victim != nil:
		return t.victim.node
	}
	return t.previous.Node
}

// prepare lets the hooks for an address that is about to be given away run while it is
// still served.
func (v *vip) prepare(ctx context.Context, reason error) {
	v.hooks.Await(ctx, v.event(config.HookPreRelease, reason.Error()))
}

// onKept runs the hooks for an address that was prepared to be given away, and stays. The goroutine
// of run may give it up for another reason at the same time.
func (v *vip) onKept() {
	e := v.event(config.HookAcquired, "it was not given away after all")
	e.Still = true
	v.mode.post(e)
}

// setFailing says what does not work although the lock is held; nil: everything works.
func (v *vip) setFailing(err error) {
	v.updating.Lock()
	same := printable.Error(v.failing) == printable.Error(err)
	v.failing = err
	v.updating.Unlock()
	if !same {
		v.update()
	}
}

// failingNow is what does not work although the lock is held; nil: everything works.
func (v *vip) failingNow() error {
	v.updating.Lock()
	defer v.updating.Unlock()
	return v.failing
}

// require sets why the services that the address requires are not fit, or not known to be,
// and runs the hooks for a change. Only the loop calls it.
func (v *vip) require(unfit, unknown error) {
	v.fitness.require(unfit, unknown)
	kind, reason := config.HookFit, "all checks succeed"
	if unfit != nil {
		kind, reason = config.HookUnfit, unfit.Error()
	}
	switch {
	case len(v.cfg().Require) == 0:
		v.fitnessTold = ""
	case unknown == nil && kind != v.fitnessTold:
		v.fitnessTold = kind
		v.hooks.Post(v.event(kind, reason))
	}
}
