package vip

import (
	"context"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Locks are the locks of a cluster: *lease.Keeper, adapted by leaseKeeper.
type Locks interface {
	Contend(lock lease.Lock) Contender
	// State returns the latest keys, or nil before the first, and a channel that closes at the next change.
	State() (*leasestate.State, <-chan struct{})
	// Node is this instance's name, empty before it is known.
	Node() string
}

// Contender contends for one lock: *lease.Contender.
type Contender interface {
	Set(lock lease.Lock)
	Hold(ctx context.Context, fn func(context.Context, *lease.Held) lease.Left) lease.End
	Close()
}

// lock describes the lock to contend for, from the current configuration, link, fitness and hooks.
func (v *VIP) lock() lease.Lock {
	cfg := v.Config()
	here, _ := v.link.State()
	l := lease.Lock{
		Name:         cfg.Addr().String(),
		Priority:     cfg.Priority,
		Group:        cfg.Group,
		Service:      cfg.Service,
		PreemptDelay: cfg.PreemptDelay,
		Owner:        v.owner.On(v.link.Name, here.Local, cfg.Addr()).Encode(),
		Ineligible:   v.Ineligible(),
		Failing:      v.failing,
		Logger:       v.log.Named("lease"),
		Unbound:      cfg.Unbound,
		Keep:         cfg.KeepOnOutage,
		Strict:       cfg.Takeover == config.TakeoverStrict,
		Kept:         v.onKept, // a reload may have removed the hooks that have prepared it
	}
	l.OwnerServes, l.MemberAnswers = v.ownerServes, v.memberAnswers
	if k := v.published.keeper.Load(); k != nil {
		l.Keeping = k.nonce
	}
	if d := v.dead.Load(); d != nil {
		l.Dead, l.Overtaken = d.Session, d.Overtaken
	}
	l.UnfitIneligible, l.Unfit = v.unfit()
	if timeout := v.hooks.Timeout(config.HookPreRelease, cfg.Addr()); timeout > 0 {
		l.Prepare, l.PrepareTimeout = v.prepare, timeout
	}
	return l
}

// Update passes the current description to the contender. Any goroutine may call it; it never blocks.
func (v *VIP) Update() {
	v.updating.Lock()
	defer v.updating.Unlock()
	if !v.closed {
		v.contender.Set(v.lock())
	}
	v.changed.Set()
}
