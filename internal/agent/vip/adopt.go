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

// Inheritance is what is known of the previous process.
type Inheritance struct {
	Legacy   func() (*lease.Legacy, <-chan struct{})
	Planned  func(netip.Addr) bool // it has left the address for a restart, with its hooks finished
	Now      func() time.Duration  // the clock of Until, and of all holds
	Leftover *Leftover             // nil unless the kernel has the address just where it belongs
	Moved    bool                  // the kernel had it with another interface or prefix
}

// heir is the role of a new process, until it has adopted the previous one's tenure or ended it. It has no permit, so
// the address stays as after a crash. Consul's answer or the saved state may give it one. It belongs to the goroutine of Run.
type heir struct {
	owner
	Inheritance
	leaveBy time.Duration
	kept    bool // a keeper has adopted the address
	settled bool // the tenure is adopted or has ended
}

// Inherit lets the VIP adopt what the previous process has left. Call it before Run.
func (v *VIP) Inherit(from Inheritance) {
	h := &heir{owner: v.newOwner(v.newBinding(from.Now), nil), Inheritance: from, leaveBy: from.Now() + v.Config().DeadMan}
	if l := from.Leftover; l != nil {
		h.binding.address, h.leaveBy = l.Address, l.GoneBy()
		h.binding.until.Store(int64(l.Until))
		v.leftover.Store(h.binding)
	}
	v.heir = h
}

func (h *heir) planned() bool { return h.Planned(h.vip.Config().Addr()) }

// run returns when the VIP may contend for its lock.
func (h *heir) run(ctx context.Context) {
	if h.Leftover != nil {
		h.listener = h.vip.listen()
		defer h.listener.Close()
	}
	defer h.vip.alive.Wait()
	if o := h.serve(ctx, h, h.vip.alive); o.how != inherited && o.how != holdEnded {
		h.end(o)
	}
}

func (h *heir) refresh(context.Context, outageMode) outcome { return outcome{} }

// onClaim sees no conflict, because the claim is probably the successor's.
func (h *heir) onClaim(context.Context, outageMode, announcer.Claim) outcome {
	return h.notAdopted(false)
}

// review lets an address that cannot be adopted stay until another member has the lock. That member is then probing
// already, and binds at once.
func (h *heir) review(outageMode) (outcome, <-chan struct{}) {
	v := h.vip
	legacy, known := h.Legacy()
	keys, changed := v.env.locks.State()
	switch {
	case h.Leftover != nil && h.Leftover.MayKeep.Swap(false) && h.keep():
		return outcome{how: inherited}, nil
	case legacy == nil:
		return outcome{}, known
	case legacy.Adopted && legacy.Locks[v.state.vip]:
		return outcome{how: inherited}, nil
	}
	if wait, lost := successorWait(keys, v.state.vip, v.env.locks.Node()); lost {
		h.leaveBy = min(h.leaveBy, h.Now()+wait)
	}
	if served := h.binding.address != nil || (v.Config().Unbound && h.planned()); !served || h.Now() >= h.leaveBy {
		return h.notAdopted(legacy.Reconfigured), nil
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

// adopt continues the tenure under a permit that only extends, if the kernel has had the address all along.
func (h *heir) adopt(p permit) bool {
	if h.settled {
		return false
	}
	if !h.vip.Config().Unbound {
		if r := h.binding.put(p); r.request != requestExtend || r.refused != nil || r.removal != notRemoved {
			return false
		}
	}
	h.settled = true
	h.vip.events.adopted(h.planned())
	return true
}

// keep starts a keeper, if the previous process could have kept the address by the same keys. It reports whether it has.
func (h *heir) keep() bool {
	v := h.vip
	v.deputy.mayBind <- struct{}{}
	defer func() { <-v.deputy.mayBind }()
	keys, _ := v.env.locks.State()
	k, record := &keeper{owner: v.newOwner(h.binding, nil), adopted: true}, keys.Locks[v.state.vip].Record
	for _, b := range record.PreviousOwners().All() {
		if b.Node == v.env.locks.Node() && k.nonce == "" {
			k.nonce, k.rivals.silent = b.Keep, record.Silent
		}
	}
	h.kept = !k.check(v.deputy.mode(), keys).done() && h.adopt(keepPermit{v.Config().DeadMan})
	if h.kept {
		v.binding.Store(v.leftover.Swap(nil))
		k.listener = v.listen()
		k.keep("address adopted")
	}
	return h.kept
}

// onHold begins an inherited hold. The tenure goes on only if the previous process served the address as this one would.
// Any other ends without a bind, because a write of that process may still be on its way, and say that the address is free.
//
// h is nil if the address's first VIP was replaced before Consul answered. That one has ended the tenure.
func (h *heir) onHold(ctx context.Context, t *tenure, continued bool) outcome {
	if h == nil || (h.kept && !continued) {
		return outcome{how: leftToOther, err: ErrNotAdopted, unclean: true}
	}
	cfg := h.vip.Config()
	switch {
	case h.kept: // the tenure takes the address from the keeper, as after any outage
	case continued && h.adopt(adoptionPermit{lockPermit{ctx: ctx, hold: t.hold, deadMan: cfg.DeadMan, mayAdd: func() bool { return false }}}):
		t.adopted = true
	default:
		o := h.notAdopted(t.previous.Unbound != cfg.Unbound || t.previous.Service != cfg.Service)
		h.end(o)
		o.unclean = h.binding.address != nil
		return o
	}
	return outcome{}
}

// notAdopted is an outcome that runs the released hooks if the configuration ends the tenure, and otherwise the lost hooks.
func (h *heir) notAdopted(reconfigured bool) outcome {
	if reconfigured || h.Moved {
		return outcome{how: leftToOther, err: errReconfigured}
	}
	return outcome{how: disinherited, err: ErrNotAdopted}
}

// end unbinds the address and reports the end of the tenure, unless that is settled or there was none.
func (h *heir) end(o outcome) {
	v := h.vip
	if h.settled {
		return
	}
	h.settled = true
	defer v.leftover.Store(nil) // only then may the deputy bid
	if err := h.binding.unbind(); err != nil {
		v.logUnbind(err, nil, nil) // every proof of release fails meanwhile
	} else if h.Leftover != nil {
		v.log.Warn("removed an address left by a previous process")
	}
	if h.Leftover != nil || h.planned() {
		v.events.left(o, lease.End{Reason: o.err}, unbinding{lapsed: true})
	}
}
