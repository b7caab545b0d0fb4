package vip

import (
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Why an address of the previous process leaves.
var (
	errNotAdopted   = cause.DeadProcess.Errorf("its process has ended, and the next one could not adopt it")
	errReconfigured = cause.Reload.Errorf("its process was restarted, and the next one could not adopt it")
)

// A Leftover is an address that the previous process has left in the kernel, with the interface and prefix that it should have.
type Leftover struct {
	Address Address
	Until   time.Duration        // its lifetime lasts at least until then
	Now     func() time.Duration // the clock of Until, and of all holds

	// Recalled closes if the process starts without Consul. The saved state has then set MayKeep.
	Recalled <-chan struct{}
	MayKeep  bool // the address has answered all along, and the process is in no crash loop
}

// inheritance is what a VIP has of the previous process.
type inheritance struct {
	legacy   func() (*lease.Legacy, <-chan struct{}) // nil if the VIP has started later than the process
	planned  func(netip.Addr) bool                   // that process has left the address for a restart, with its hooks finished
	leftover atomic.Pointer[binding]                 // nil unless the address is bound, and neither adopted nor dropped yet
	found    *Leftover                               // as given; may be nil
	kept     bool                                    // a keeper has adopted it
}

// Inherit lets the VIP adopt what the previous process has left. leftover may be nil. Call it before Run.
func (v *VIP) Inherit(legacy func() (*lease.Legacy, <-chan struct{}), planned func(netip.Addr) bool, leftover *Leftover) {
	v.inherited.legacy, v.inherited.planned, v.inherited.found = legacy, planned, leftover
	if leftover != nil {
		b := v.newBinding(leftover.Now)
		b.address = leftover.Address
		b.until.Store(int64(leftover.Until))
		v.inherited.leftover.Store(b)
	}
}

// awaitLegacy leaves the address as it is, like a crash, until it is known whether this process has its lock, or may keep
// it without Consul.
func (v *VIP) awaitLegacy(ctx context.Context) {
	if v.inherited.legacy == nil {
		return
	}
	var recalled <-chan struct{}
	if v.inherited.found != nil {
		recalled = v.inherited.found.Recalled
	}
	legacy, known := v.inherited.legacy()
	for ; legacy == nil || isClosed(recalled); legacy, known = v.inherited.legacy() {
		select {
		case <-known:
		case <-recalled:
			if v.inherited.found.MayKeep && v.keepLeftover() {
				return
			}
			recalled = nil
		case <-ctx.Done():
			return
		}
	}
	if legacy.Locks[v.state.vip] && legacy.Adopted {
		return
	}
	_ = v.dropLeftover() // it has logged a failure, and every proof of release fails meanwhile
	if v.inherited.planned(v.Config().Addr()) {
		v.reportNotAdopted()
	}
}

// reportNotAdopted reports the end of a tenure that the previous process has left for a restart. There was none if the lock
// reached that process only as it ended.
func (v *VIP) reportNotAdopted() {
	if keys, _ := v.env.locks.State(); keys != nil && v.inherited.found == nil {
		if r := keys.Locks[v.state.vip].Record; r.State == leasestate.RecordHandover && r.Node == v.env.locks.Node() {
			return
		}
	}
	v.events.left(outcome{how: leftToOther}, lease.End{Reason: errReconfigured}, unbinding{lapsed: true})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// keepLeftover starts a keeper for the address of the previous process, if that one could have kept it by the same keys.
// It reports whether it has.
func (v *VIP) keepLeftover() bool {
	v.deputy.mayBind <- struct{}{}
	defer func() { <-v.deputy.mayBind }()
	keys, _ := v.env.locks.State()
	k := &keeper{owner: v.newOwner(v.inherited.leftover.Load(), nil), adopted: true}
	record := keys.Locks[v.state.vip].Record
	for _, b := range record.PreviousOwners().All() {
		if b.Node == v.env.locks.Node() && k.nonce == "" {
			k.nonce, k.rivals.silent = b.Keep, record.Silent
		}
	}
	if k.check(v.deputy.mode(), keys).done() || k.refresh(context.Background(), v.deputy.mode()).done() {
		return false
	}
	v.binding.Store(k.binding)
	v.events.adopted(v.inherited.planned(v.Config().Addr()))
	k.listener = v.listen()
	k.keep("address adopted")
	v.inherited.kept = true
	v.inherited.leftover.Store(nil)
	return true
}

// adopt begins an inherited hold. If the previous process served the address as this one would, and the kernel has had it
// ever since, it extends the lifetime and the tenure goes on. Any other inherited hold ends without a bind, because a
// write of the previous process may still be on its way, and say that the address is free.
func (v *VIP) adopt(ctx context.Context, t *tenure, continued bool) outcome {
	switch {
	case v.inherited.kept && continued: // the tenure takes the address from the keeper, as after any outage
		return outcome{}
	case v.inherited.kept:
		return outcome{how: leftToOther, err: errNotAdopted, unclean: true}
	}
	t.adopted, t.planned = continued && v.Config().Unbound, v.inherited.planned(v.Config().Addr())
	if b := v.inherited.leftover.Load(); continued && b != nil {
		r := b.put(adoptionPermit{lockPermit{ctx: ctx, hold: t.hold, deadMan: v.Config().DeadMan, mayAdd: func() bool { return false }}})
		t.adopted = r.request == requestExtend && r.refused == nil && r.removal == notRemoved
	}
	if t.adopted {
		return outcome{}
	}
	o := outcome{how: leftToOther, err: errNotAdopted, unclean: v.dropLeftover() != nil}
	if t.planned {
		o.err = errReconfigured
		v.reportNotAdopted()
	}
	return o
}

// dropLeftover unbinds the address of the previous process, unless it was adopted.
func (v *VIP) dropLeftover() error {
	b := v.inherited.leftover.Load()
	if b == nil {
		return nil
	}
	defer v.inherited.leftover.Store(nil) // only now may the deputy bid
	err := b.unbind()
	if err != nil {
		v.logUnbind(err, nil, nil)
	} else {
		v.log.Warn("removed an address left by a previous process")
	}
	return err
}
