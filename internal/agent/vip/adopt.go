package vip

import (
	"cmp"
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Why an address of the previous process leaves.
var (
	ErrNotAdopted   = cause.DeadProcess.Errorf("its process has ended, and the next one could not adopt it")
	errReconfigured = cause.Reload.Errorf("its process was restarted, and the next one could not adopt it")
)

// successorTime is how long a leftover waits for another member to acquire its free lock.
const successorTime = time.Second

// A Leftover is an address that the previous process has left in the kernel.
type Leftover struct {
	Address Address
	Until   time.Duration // its lifetime lasts at least until then
	// MayKeep is set in a start without Consul, if the address has answered all along and the process is in no crash loop.
	// Call [VIP.Update] afterwards.
	MayKeep atomic.Bool
}

// GoneBy returns when the kernel has removed the address. It rounds the lifetime, and is up to a second late.
func (l *Leftover) GoneBy() time.Duration { return l.Until + 2*time.Second }

// PreviousProcess is what is known of the previous process.
type PreviousProcess struct {
	Legacy   func() (*lease.Legacy, <-chan struct{})
	Planned  func(netip.Addr) bool // it has left the address for a restart, with its hooks finished
	Now      func() time.Duration  // the clock of Until, and of all holds
	Leftover *Leftover             // nil unless the kernel has the address just where it belongs
	Moved    bool                  // the kernel had it with another interface or prefix
}

// adopter is the role of a new process, until it has adopted the previous one's hold or ended it. It has no permit, so
// the address stays as after a crash. Consul's answer or the saved state may give it one. It belongs to the goroutine of Run.
type adopter struct {
	owner
	PreviousProcess
	leaveBy  time.Duration
	kept     bool // a keeper has adopted the address
	finished bool // the hold is adopted or has ended
}

// Adopt lets the VIP adopt what the previous process has left. Call it before Run.
func (v *VIP) Adopt(from PreviousProcess) {
	a := &adopter{owner: v.newOwner(v.newBinding(from.Now), nil), PreviousProcess: from, leaveBy: from.Now() + v.Config().DeadMan}
	if l := from.Leftover; l != nil {
		a.binding.address, a.leaveBy = l.Address, l.GoneBy()
		a.binding.until.Store(int64(l.Until))
		v.leftover.Store(a.binding)
	}
	v.adopter = a
}

func (a *adopter) planned() bool { return a.Planned(a.vip.Config().Addr()) }

// run returns when the VIP may contend for its lock.
func (a *adopter) run(ctx context.Context) {
	if a.Leftover != nil {
		a.listener = a.vip.listen()
		defer a.listener.Close()
	}
	defer a.vip.alive.Wait()
	if o := a.serve(ctx, a, a.vip.alive); o.how != adopted && o.how != holdEnded {
		a.end(o)
	}
}

func (a *adopter) refresh(context.Context, outageMode) outcome { return outcome{} }

// onClaim sees no conflict, because the claim is probably the successor's.
func (a *adopter) onClaim(context.Context, outageMode, announcer.Claim) outcome {
	return a.notAdopted(false)
}

// review lets an address that cannot be adopted stay until another member has the lock. That member is then probing
// already, and binds at once.
func (a *adopter) review(outageMode) (outcome, <-chan struct{}) {
	v := a.vip
	legacy, known := a.Legacy()
	keys, changed := v.env.locks.State()
	switch {
	case a.Leftover != nil && a.Leftover.MayKeep.Swap(false) && a.keep():
		return outcome{how: adopted}, nil
	case legacy == nil:
		return outcome{}, known
	case legacy.Adopted && legacy.Locks[v.state.vip]:
		return outcome{how: adopted}, nil
	}
	if wait, lost := successorWait(keys, v.state.vip, v.env.locks.Node()); lost {
		a.leaveBy = min(a.leaveBy, a.Now()+wait)
	}
	if served := a.binding.address != nil || (v.Config().Unbound && a.planned()); !served || a.Now() >= a.leaveBy {
		return a.notAdopted(legacy.Reconfigured), nil
	}
	return outcome{}, changed
}

// successorWait reports whether the keys show that node has lost a lock, and if so how long to wait for the next holder.
// node is empty if it is not known.
func successorWait(keys *leasestate.State, name, node string) (wait time.Duration, lost bool) {
	if keys == nil || !keys.LockKnown(name) {
		return 0, false
	}
	l := keys.Locks[name]
	own := l.Record.State == leasestate.RecordHeld && l.Record.Node == cmp.Or(node, l.Record.Node)
	if own && l.Session == "" {
		if _, follows := keys.Successor(name, l.Record.Node); follows {
			return successorTime, true
		}
	}
	return 0, !own || l.Session != l.Record.Session
}

// adopt continues the hold under a permit that only extends, if the kernel has had the address all along.
func (a *adopter) adopt(p permit) bool {
	if a.finished {
		return false
	}
	if !a.vip.Config().Unbound {
		if r := a.binding.put(p); r.request != requestExtend || r.refused != nil || r.removal != notRemoved {
			return false
		}
	}
	a.finished = true
	a.vip.events.adopted(a.planned())
	return true
}

// keep starts a keeper, if the previous process could have kept the address by the same keys. It reports whether it has.
func (a *adopter) keep() bool {
	v := a.vip
	v.election.mayBind <- struct{}{}
	defer func() { <-v.election.mayBind }()
	keys, _ := v.env.locks.State()
	k, record := &keeper{owner: v.newOwner(a.binding, nil), adopted: true}, keys.Locks[v.state.vip].Record
	for _, b := range record.PreviousOwners().All() {
		if b.Node == v.env.locks.Node() && k.nonce == "" {
			k.nonce, k.rivals.silent = b.Keep, record.Silent
		}
	}
	a.kept = !k.check(v.election.mode(), keys).done() && a.adopt(keepPermit{v.Config().DeadMan})
	if a.kept {
		v.binding.Store(v.leftover.Swap(nil))
		k.listener = v.listen()
		k.keep("address adopted")
	}
	return a.kept
}

// onHold begins an inherited hold. The hold goes on only if the previous process served the address as this one would.
// Any other ends without a bind, because a write of that process may still be on its way, and say that the address is free.
//
// a is nil if the address's first VIP was replaced before Consul answered. That one has ended the hold.
func (a *adopter) onHold(ctx context.Context, h *hold, continued bool) outcome {
	if a == nil || (a.kept && !continued) {
		return outcome{how: leftToOther, err: ErrNotAdopted, unclean: true}
	}
	cfg := a.vip.Config()
	switch {
	case a.kept: // the hold takes the address from the keeper, as after any outage
	case continued && a.adopt(adoptionPermit{lockPermit{ctx: ctx, lock: h.lock, deadMan: cfg.DeadMan, mayAdd: func() bool { return false }}}):
		h.adopted = true
	default:
		o := a.notAdopted(h.previous.Unbound != cfg.Unbound || h.previous.Service != cfg.Service)
		a.end(o)
		o.unclean = a.binding.address != nil
		return o
	}
	return outcome{}
}

// notAdopted is an outcome that runs the released hooks if the configuration ends the hold, and otherwise the lost hooks.
func (a *adopter) notAdopted(reconfigured bool) outcome {
	if reconfigured || a.Moved {
		return outcome{how: leftToOther, err: errReconfigured}
	}
	return outcome{how: adoptionFailed, err: ErrNotAdopted}
}

// end unbinds the address and reports the end of the hold, unless that is settled or there was none.
func (a *adopter) end(o outcome) {
	v := a.vip
	if a.finished {
		return
	}
	a.finished = true
	defer v.leftover.Store(nil) // only then may the elector bid
	if err := a.binding.unbind(); err != nil {
		v.logUnbind(err, nil, nil) // every proof of release fails meanwhile
	} else if a.Leftover != nil {
		v.log.Warn("removed an address left by a previous process")
	}
	if a.Leftover != nil || a.planned() {
		v.events.left(o, lease.End{Reason: o.err}, unbinding{lapsed: true})
	}
}
