package vip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/agent/fitness"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/stack"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// Run runs the address until ctx ends, and then returns nil. An error ends the process.
func (v *VIP) Run(ctx context.Context) (err error) {
	v.alive = v.env.loops.Add("vip " + v.Config().Addr().String())
	defer v.alive.End()
	defer v.resets.DrainAtEnd(ctx)()
	if !v.Config().Unbound && v.Link().Missing == nil {
		v.handover = v.Link().Wire.Handover(v.Config().Addr())
		defer v.handover.Close()
	}
	defer func() { v.endKeeper(cmp.Or(err, context.Cause(ctx))) }()
	if v.handover != nil {
		defer v.election.run(ctx)()
	}
	stack.Borrow(func() { v.state.enter(stateStandby, "started") })
	if v.adopter != nil { // after a restart, the previous process may have left the address bound
		defer func() { v.adopter.end(outcome{how: leftToOther, err: cmp.Or(err, context.Cause(ctx))}) }()
		v.adopter.run(ctx)
	}
	return v.contend(ctx)
}

// contend is the life of an address: acquire the lock, serve, release the lock, and then exit or stand by again.
//
// A lost session ends the context of the hold. A foreign MAC that claims the address gives the outcome conflict. Either makes serve
// unbind the address and return, and makes exit end the process unless the configuration says otherwise.
//
// No other code calls Release, so the unbind always precedes the release of the lock.
func (v *VIP) contend(ctx context.Context) error {
	for {
		lock, ok := v.contender.Acquire(ctx) // a standby spends its life here
		if !ok {
			return nil
		}
		served := v.serve(lock.Context(), lock) // proves, binds and announces; returns after the unbind
		end := lock.Release(served.result())
		if end.Kind == lease.Stopped {
			return nil
		}
		end.Outage = v.endedInOutage(lock, served, end)
		if err := v.exit(end, served); err != nil {
			return err
		}
		v.standBy(end, served)
	}
}

// serve serves the address for one hold of its lock. ctx ends with the hold.
func (v *VIP) serve(ctx context.Context, lock lockView) outcome {
	acquired := lock.Acquired()
	s := newSuccession(lock, &acquired, v.lastDead.Load())
	if !v.Keeping() {
		v.fitness.Arrived(acquired.Previous, acquired.Busy)
	}
	if acquired.Inherited {
		if o := v.adopter.onHold(ctx, s, acquired.Continued); o.done() {
			return o
		}
	}
	switch missing := v.Link().Missing; {
	case v.Config().Unbound:
		return v.serveUnbound(ctx, s)
	case missing != nil: // this host is ineligible, but must pass on a lock that is transferred to it
		return outcome{how: linkDown, err: missing}
	}
	return v.serveBound(ctx, s)
}

// serveBound takes the address over, serves it, and returns after the unbind. In a handover the lock is transferred first, and the
// released frame follows the unbind. If an outage ends the hold, the address may stay bound and pass to a keeper.
func (v *VIP) serveBound(ctx context.Context, s *succession) outcome {
	v.succession.Store(s)
	defer v.succession.Store(nil)
	defer v.waiting.begin("")
	v.election.mayBind <- struct{}{}
	defer func() { <-v.election.mayBind }()
	var a *active
	var o outcome
	stack.Borrow(func() { a, o = (&takeover{vip: v, succession: s, lock: s.lock}).run(ctx) })
	if o.done() {
		return o
	}
	defer a.listener.Close()
	defer v.alive.Wait()
	o = a.serve(ctx, a, v.alive)
	if a.passToKeeper(o, v.election.mode()) {
		return outcome{how: kept, unclean: true}
	}
	return a.release(ctx, o)
}

// serveUnbound serves an address with bind = false, which hooks attach, for example through a cloud API. No kernel should have the
// address, so there is no proof. The lock's record says that the address was not bound, for a later owner that binds it.
func (v *VIP) serveUnbound(ctx context.Context, s *succession) outcome {
	v.succession.Store(s)
	defer v.succession.Store(nil)
	defer v.attachment.begin(ctx, s.adopted && !s.previous.Attaching)()
	v.state.enter(stateAcquired, "lock acquired", s.fields()...)
	s.lock.Bound(s.commit)
	v.become(possession{presence: withLock})
	v.state.enter(stateActive, "lock held")
	if s.adopted {
		v.events.adopted(v.adopter.planned())
	} else {
		v.events.acquired(s, freed{}, "lock acquired")
	}
	<-ctx.Done()
	end := s.lock.Ended()
	o := outcome{how: holdEnded}
	v.become(possession{presence: absent})
	v.state.enter(stateReleasing, end.Reason.Error())
	v.events.left(o, end, unbinding{paused: !s.lock.Certain()})
	return o
}

// endedInOutage reports whether Consul may have been down when a hold ended. An outage can keep the process from exiting: see
// [VIP.exit].
func (v *VIP) endedInOutage(lock lockView, served outcome, end lease.End) bool {
	// If this host has ended the hold itself, Release has kept trying to release the lock until it succeeded or the session ended.
	// An outage may have shown only during these tries, so ask the lock again.
	if end.Kind == lease.SteppedDown {
		end.Outage = lock.Outage() || lock.Remaining() <= 0
	}
	// With "failover", this host may have been paused during an outage, in which another member stood in.
	missedOutage := v.election.mode().failsOver() && (served.how == cannotKeep || !lock.Certain())
	return end.Outage || missedOutage
}

// exit returns the error that ends the process after a hold, or nil to return to standby. end is how the hold has ended for package
// lease, and served is how the serving has ended.
func (v *VIP) exit(end lease.End, served outcome) error {
	err := v.exitBecause(end, served)
	if err != nil {
		v.log.Error("exiting because of this address", "reason", err)
	}
	return err
}

func (v *VIP) exitBecause(end lease.End, served outcome) error {
	if end.Outage && (served.how == kept || v.env.keepable.Load() > 0) {
		return nil // an exit would unbind the kept addresses, and no other host could take them over
	}
	switch end.Kind {
	case lease.SessionLost:
		return end.Reason
	case lease.LockLost:
		return v.exitOnLoss(end.Reason)
	case lease.SteppedDown:
		switch served.how {
		case addressLost:
			return v.exitOnLoss(served.err)
		case conflict, failed:
			return served.err
		}
	}
	return nil
}

// exitOnLoss returns reason, which ends the process, unless on_loss is "contend".
func (v *VIP) exitOnLoss(reason error) error {
	if v.Config().OnLoss == config.LossContend {
		return nil
	}
	return reason
}

// standBy makes this host a standby again after a hold, unless a keeper still serves the address.
func (v *VIP) standBy(end lease.End, served outcome) {
	if served.how != kept && !v.Keeping() {
		v.fitness.Left(end.Reason)
		v.state.enter(stateStandby, end.Reason.Error())
	}
	v.Update() // publish the fitness again, because a silent link makes a standby unfit sooner than an owner
}

// endKeeper ends and joins the keeper, if there is one. With the reason errResumed the keeper does not unbind, and endKeeper
// returns the binding if the address is still bound.
func (v *VIP) endKeeper(reason error) *binding.Address {
	k := v.keeper
	if k == nil {
		return nil
	}
	k.cancel(reason)
	k.done.Wait()
	v.keeper = nil
	if k.binding.Expiry() == 0 {
		return nil
	}
	return k.binding
}

// outcome says why a takeover or a role has ended, or that one of its steps has failed. The zero outcome means that the work
// continues.
type outcome struct {
	how       how
	err       error         // the reason; nil if the work continues, or if lease.End has the reason
	contested *kv.Contested // the stranger, for the lock's record
	unclean   bool          // this host may still answer for the address

	successorSilent bool // the lock was transferred to a host that does not answer
}

// how is the kind of an [outcome]. It decides which hooks run, and whether the process exits.
type how int

const (
	running        how = iota // nothing has ended
	holdEnded                 // the hold has ended; lease.End says why
	linkDown                  // the link is down
	unable                    // no frame can be sent although the link is up, or the interface takes no IPv6 address
	foreign                   // another program of this host has bound the address
	conflict                  // a stranger has the address, and on_conflict ends the process
	contested                 // a stranger has the address, and the process continues
	addressLost               // another program keeps removing the address
	failed                    // the kernel or the wire refused something
	kept                      // the hold has ended, and a keeper serves the address
	adopted                   // the previous process's address passes to a keeper, or its lock was adopted
	adoptionFailed            // the previous process's address is still configured, but could not be adopted; the lost hooks run
	cannotKeep                // the address cannot be served without Consul
	gaveWay                   // another member has the lock, and waits for the released frame
	leftToOther               // a planned release without a transfer of the lock; the released hooks run
	notCleared                // the takeover has no clearance: a member may serve without the lock, or Consul is lost
	mayBeBack                 // a previous owner that seemed dead was heard again, or the evidence has expired
)

// done reports whether the outcome ends the takeover or the role.
func (o outcome) done() bool { return o.how != running }

// result converts the outcome for package lease.
func (o outcome) result() lease.Result {
	return lease.Result{Reason: o.err, Unclean: o.unclean, Contested: o.contested, SuccessorSilent: o.successorSilent}
}

// conflictFields returns the time from a stranger's claim to the unbind as a log field. It returns nil if no claim has caused the
// outcome.
func (o outcome) conflictFields(unbound time.Time) []any {
	e, ok := errors.AsType[*ConflictError](o.err)
	if !ok || e.Received.IsZero() {
		return nil
	}
	return []any{"reaction", unbound.Sub(e.Received).String()}
}

// kernelRefused returns the outcome of a failed bind or refresh. If the cause lies with this host, it also makes the host ineligible.
func kernelRefused(host *fitness.Tracker, err error) outcome {
	switch {
	case errors.Is(err, netif.ErrForeign):
		return boundByOther(host, err)
	case errors.Is(err, netif.ErrIPv6Disabled):
		return leaveToOthers(host, "the interface takes no IPv6 address", err)
	case errors.Is(err, netif.ErrNoInterface):
		return interfaceGone(host)
	}
	return outcome{how: failed, err: cause.Failure.Wrap(err)}
}

// proofFailed returns the outcome of a failed proof. If no frame can be sent although the link is up, this host backs off.
// Otherwise it might rank first, and acquire the lock again and again.
func proofFailed(host *fitness.Tracker, err error) outcome {
	switch {
	case errors.Is(err, announcer.ErrNotSent):
		return leaveToOthers(host, "no frame can be sent", err)
	case errors.Is(err, announcer.ErrClosed): // any other failure of the wire ends the process
		return interfaceGone(host)
	}
	return outcome{how: failed, err: cause.Failure.Wrap(err)}
}

// boundByOther returns the outcome when another program has bound the address. This host still answers for the address, and is
// not eligible until the other program removes it.
func boundByOther(host *fitness.Tracker, err error) outcome {
	host.SetForeign(err)
	return outcome{how: foreign, err: cause.Conflict.Wrap(err), unclean: true}
}

// leaveToOthers starts a back-off after a failure that affects only this address, and returns the outcome that gives the lock up.
func leaveToOthers(host *fitness.Tracker, reason string, err error) outcome {
	host.LeaveToOthers(reason, err)
	return outcome{how: unable, err: cause.LostLink.Wrap(err)}
}

// interfaceGone returns the outcome if the kernel or the wire reports a deleted interface before the link does. A
// back-off keeps this host ineligible until the agent has replaced this VIP.
func interfaceGone(host *fitness.Tracker) outcome {
	host.BackOff(announcer.ErrInterfaceGone)
	return outcome{how: linkDown, err: cause.LostLink.Wrap(announcer.ErrInterfaceGone)}
}

// ErrAddressLost says that another program of this host keeps removing a VIP.
var ErrAddressLost = cause.Conflict.Errorf("address lost")

// ErrConflict says that another station claims a VIP.
var ErrConflict = cause.Conflict.Errorf("address conflict")

// ConflictError is an ErrConflict with its details.
type ConflictError struct {
	Addr netip.Addr
	MAC  net.HardwareAddr // the MAC of the station that claims the address
	// Received is when the kernel received the claim, or zero if the station answered a probe.
	Received time.Time
	// Quit says that on_conflict is "quit", so the process ends as if it were stopped.
	Quit bool
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("%v: %s claims %s", ErrConflict, e.MAC, e.Addr)
}

// Unwrap returns ErrConflict.
func (e *ConflictError) Unwrap() error { return ErrConflict }
