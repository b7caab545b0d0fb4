package vip

import (
	"cmp"
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Reasons for unbinding an address of the previous process.
var (
	ErrNotAdopted   = cause.DeadProcess.Errorf("its process has ended, and the next one could not adopt it")
	errReconfigured = cause.Reload.Errorf("its process was restarted, and the next one could not adopt it")
)

// successorTime is how long a leftover stays bound while it waits for another member to acquire its free lock.
const successorTime = time.Second

// A Leftover is an address that the previous process has left in the kernel.
type Leftover struct {
	binding.Leftover
	// MayKeep allows a keeper to adopt the address in a start without Consul. Set it only if the address has been bound without
	// interruption and the process is in no crash loop. Then call [VIP.Update].
	MayKeep atomic.Bool
}

// PreviousProcess is what the agent's previous process on this host has left behind.
type PreviousProcess struct {
	Inheritance func() (*lease.Inheritance, <-chan struct{})
	Planned     func(netip.Addr) bool // the process owned the address at a planned restart, and its hooks had finished
	Now         func() time.Duration  // the clock of the leftover's lifetime, and of all holds
	Leftover    *Leftover             // nil unless the address is bound with the configured interface and prefix
	Moved       bool                  // the kernel had the address with another interface or prefix
}

// adopter is the role of a new process until Consul or the saved state shows whether it may adopt the previous process's address.
// Meanwhile it renews nothing, so the lifetime runs out as after a crash. It belongs to the goroutine of [VIP.Run].
//
// The process tries for 3 s to adopt the previous session, and otherwise destroys the session as soon as it can. Without the
// session, the adopter unbinds the address when another member has the lock, so that the successor is probing already. It also
// unbinds at any claim, when the lock has been free for a second, and before this process contends for the lock itself.
type adopter struct {
	owner
	PreviousProcess
	leaveBy  time.Duration // when the adopter stops waiting for a successor, and unbinds the address
	kept     bool          // a keeper has adopted the address
	finished bool          // the previous process's hold was adopted, or has ended
}

// run leaves the previous process's address bound until it can be adopted or has to go. After run, the VIP may contend for its
// lock.
func (a *adopter) run(ctx context.Context) {
	if a.Leftover != nil {
		a.listener = a.vip.segment.listen()
		defer a.listener.Close()
	}
	defer a.vip.alive.Wait()
	if o := a.serve(ctx, a, a.vip.alive); o.how != adopted && o.how != holdEnded {
		a.end(o)
	}
}

// review ends the role once the address can be adopted. If it cannot be adopted, the address stays bound until another member has
// the lock. The new holder is probing by the time of the unbind, which keeps the gap short.
func (a *adopter) review(outageMode) (outcome, <-chan struct{}) {
	v := a.vip
	inheritance, known := a.Inheritance()
	keys, changed := v.env.locks.State()
	switch {
	case a.Leftover != nil && a.Leftover.MayKeep.Swap(false) && a.keep():
		return outcome{how: adopted}, nil
	case inheritance == nil:
		return outcome{}, known
	case inheritance.Adopted && inheritance.Locks[v.state.vip]:
		return outcome{how: adopted}, nil
	}
	if wait, lost := successorWait(keys, v.state.vip, v.env.locks.Node()); lost {
		a.leaveBy = min(a.leaveBy, a.Now()+wait)
	}
	if served := a.binding.Bound() || (v.Config().Unbound && a.planned()); !served || a.Now() >= a.leaveBy {
		return a.notAdopted(inheritance.Reconfigured), nil
	}
	return outcome{}, changed
}

// keep is for a process that starts while Consul is down, and so has only the copy of Consul's keys in the saved state. It starts
// a keeper if these keys would have allowed the previous process to keep the address, and reports whether it has started one.
func (a *adopter) keep() bool {
	v := a.vip
	v.election.mayBind <- struct{}{}
	defer func() { <-v.election.mayBind }()
	keys, _ := v.env.locks.State()
	k := &keeper{owner: newOwner(v, a.binding, nil), adopted: true}
	record := keys.Locks[v.state.vip].Record
	for _, b := range record.PreviousOwners().All() {
		if b.Node == v.env.locks.Node() && k.nonce == "" {
			k.nonce = b.Keep
			k.rivals.silent = record.Silent
		}
	}
	a.kept = !k.check(v.election.mode(), keys).done() && a.adopt(binding.KeepPermit(v.Config().DeadMan))
	if a.kept {
		v.become(possession{presence: arriving, binding: a.binding})
		k.listener = v.segment.listen()
		k.keep("address adopted")
	}
	return a.kept
}

// successorWait reports whether the keys show that node has lost the lock with this name, and if so how long to wait for the next
// holder. node is empty if this agent does not know its node name yet.
func successorWait(keys *kv.State, name, node string) (wait time.Duration, lost bool) {
	if keys == nil || !keys.LockKnown(name) {
		return 0, false
	}
	l := keys.Locks[name]
	own := l.Record.State == kv.RecordHeld && l.Record.Node == cmp.Or(node, l.Record.Node)
	if own && l.Session == "" {
		if _, follows := keys.Successor(name, l.Record.Node); follows {
			return successorTime, true
		}
	}
	return 0, !own || l.Session != l.Record.Session
}

func (a *adopter) refresh(context.Context, outageMode) outcome { return outcome{} }

// onClaim gives up the address. The claim is probably the successor's, so it does not count as a conflict.
func (a *adopter) onClaim(context.Context, outageMode, announcer.Claim) outcome {
	return a.notAdopted(false)
}

// onHold handles a lock that was adopted from the previous process. The hold continues only if the previous process had finished
// its takeover, with a matching configuration. Otherwise the hold ends without a bind, because a delayed write of the previous
// process could still mark the address as released.
//
// The receiver is nil if a reload has replaced this address's [VIP] before Consul answered. Only the first VIP of the address
// had an adopter, and that adopter has unbound the leftover.
func (a *adopter) onHold(ctx context.Context, s *succession, continued bool) outcome {
	if a == nil || (a.kept && !continued) {
		return outcome{how: leftToOther, err: ErrNotAdopted, unclean: true}
	}
	cfg := a.vip.Config()
	switch {
	case a.kept: // the takeover gets the address from the keeper, as after any outage
	case continued && a.adopt(binding.AdoptionPermit(ctx, s.lock, cfg.DeadMan)):
		s.adopted = true
	default:
		o := a.notAdopted(s.previous.Unbound != cfg.Unbound || s.previous.Service != cfg.Service)
		a.end(o)
		o.unclean = a.binding.Bound()
		return o
	}
	return outcome{}
}

// adopt extends the leftover's lifetime, and reports whether the extension has succeeded. It never binds an expired address again.
func (a *adopter) adopt(p binding.Permit) bool {
	if a.finished {
		return false
	}
	if !a.vip.Config().Unbound {
		if !a.binding.Put(p).Extended() {
			return false
		}
		// Report the adoption, which may run the acquired hooks. With bind = false the report is made later, when the hold begins,
		// because the hold must learn whether the hook that attaches the address has succeeded.
		a.vip.events.adopted(a.planned())
	}
	a.finished = true
	return true
}

// notAdopted returns the outcome for an address that the previous process served, and that this process cannot go on serving. This
// process runs the final hooks in place of the previous process: released if the configuration has changed, and otherwise lost, as
// after a crash.
//
// This process learns of the address from the kernel or from the old session. If both have expired before the start, the lost hooks
// may not run. For a pool's address, the hooks run only once this process has read the services, and so knows of the address.
func (a *adopter) notAdopted(reconfigured bool) outcome {
	if reconfigured || a.Moved {
		return outcome{how: leftToOther, err: errReconfigured}
	}
	return outcome{how: adoptionFailed, err: ErrNotAdopted}
}

// end unbinds the leftover and runs the hooks for its loss. It does nothing if the leftover was adopted, or was ended before.
func (a *adopter) end(o outcome) {
	v := a.vip
	if a.finished {
		return
	}
	a.finished = true
	defer v.become(possession{presence: absent, binding: a.binding}) // the elector must not bid before the unbind
	if err := a.binding.Unbind(); err != nil {
		v.events.logUnbind(err, nil, nil) // a failed unbind is safe, because no other host binds while this kernel answers
	} else if a.Leftover != nil {
		v.log.Warn("removed an address left by a previous process")
	}
	if a.Leftover != nil || a.planned() {
		v.events.left(o, lease.End{Reason: o.err}, unbinding{lapsed: true})
	}
}

func (a *adopter) planned() bool { return a.Planned(a.vip.Config().Addr()) }
