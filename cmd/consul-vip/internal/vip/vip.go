// Package vip runs one floating address on this host, from standby to release.
//
// [VIP.Run] is a loop around lease's Hold, in one goroutine that the agent starts and joins. Each tenure is
// a straight line, so that the unbind always precedes the release of the lock:
//
//	standby -> acquired (type takeover) -> active -> releasing (type active) -> standby
//
// With on_outage = "keep", a tenure that an outage ends passes its binding to a keeper. That goroutine serves
// beside the next Hold, and Run joins it before the next tenure or its own end. It starts and joins two more:
// one probes for rivals, and one waits for ready. All three phases use the same parts: segment for the other
// hosts, fitness for this one, and events for hooks, metrics and history.
//
// With reset_connections, each release starts a resetter. Run joins it before the next bind or its own end. Each bind
// starts a goroutine that prompts this host's own clients, and that ends with the announcements.
//
// With on_outage = "failover", Run also starts and joins a deputy, which may bind the address without the lock and
// start a keeper for it. The deputy and a tenure exclude each other by a semaphore.
//
// A tenure runs its takeover on a borrowed stack, and starts and joins these goroutines:
//
//   - One ends the takeover when the link goes down.
//   - During a proof, one listens for a late released frame, one asks keepers to give way, and one looks for new witnesses.
//   - The announcer stops before the unbind.
//   - With on_outage = "keep", one waits for ready.
//
// The agent's loop calls the other exported methods, which never wait for Run. Hooks are posted without
// blocking, after the kernel and the wire; only pre_release is awaited, by lease before a transfer.
package vip

import (
	"sync"
	"sync/atomic"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/hostwatch"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/liveness"
	"github.com/consul-vip/consul-vip/lease"
)

// VIP is one floating address on this node.
type VIP struct {
	*core
	segment segment
	fitness fitness
	events  events
	deputy  deputy
	dead    atomic.Pointer[hostwatch.Dead] // nil if the owner's host answers or is not watched; set by the loop
	mayKeep bool                           // the address counts in Env.keepable; owned by the loop

	// Owned by the goroutine of Run.
	alive    *liveness.Loop // its watchdog
	handover link.Handover  // nil if the address is never bound

	// Owned by the holder of deputy.mayBind.
	keeper *keeper // nil unless one was started and not joined yet
	resets resets

	news news // set by the loop, taken by the goroutine that serves the address

	updating  sync.Mutex // guards all following fields; held during Set, so that the newest lock wins
	contender Contender
	closed    bool
}

// New contends for the lock of an address until [VIP.Close]. bound is nil unless another program has bound the
// address, which makes this host ineligible.
func New(cfg config.VIP, l *link.Link, bound error, env Env) *VIP {
	c := &core{Env: env, link: l, waiting: waiting{all: env.Waits}}
	v := &VIP{
		core: c, segment: segment{c}, fitness: fitness{core: c, foreign: bound}, resets: resets{core: c},
		news: news{wake: latest.NewWake()},
	}
	v.deputy = deputy{v: v, mayBind: make(semaphore, 1), yield: make(chan outcome, 1), announce: latest.NewWake()}
	v.events.core, v.events.fitness = c, &v.fitness
	c.update, c.log = v.Update, env.log.With("vip", cfg.Addr().String(), "state", &c.state)
	c.settings.Store(&cfg)
	if cfg.Checked() {
		v.fitness.unknown = ErrNotChecked
	}
	v.setMayKeep(cfg.KeepOnOutage)
	if bound != nil {
		v.log.Error("another program of this host has bound the address", "error", bound)
	}
	v.contender = env.locks.Contend(v.lock())
	return v
}

// Close ends the contention. Call it after Run has returned.
func (v *VIP) Close() {
	v.setMayKeep(false)
	v.fitness.close()
	v.updating.Lock()
	defer v.updating.Unlock()
	v.closed = true
	v.contender.Close()
}

// Link returns the link that the address belongs on.
func (v *VIP) Link() *link.Link { return v.link }

// Change replaces the configuration by one with the same prefix and interface, and sets the results of its checks.
// The lock gets both at once: with the new when_none_fit, a check that is no longer required could cost the
// address. Only the loop calls it.
func (v *VIP) Change(cfg config.VIP, unfit, unknown error) {
	before := v.Config()
	v.settings.Store(&cfg)
	v.setMayKeep(cfg.KeepOnOutage)
	v.Require(unfit, unknown)
	if cfg.Priority != before.Priority || cfg.PreemptDelay != before.PreemptDelay || cfg.WhenNoneFit != before.WhenNoneFit ||
		cfg.KeepOnOutage != before.KeepOnOutage || cfg.FailoverOnOutage != before.FailoverOnOutage ||
		cfg.Takeover != before.Takeover || cfg.Group != before.Group {
		v.Update()
	}
}

// setMayKeep counts this address among those for which the process outlives an outage. That holds for a standby too: a
// new process would not know of the outage, and would not leave the locks to their keepers.
func (v *VIP) setMayKeep(may bool) {
	switch {
	case may && !v.mayKeep:
		v.keepable.Add(1)
	case v.mayKeep && !may:
		v.keepable.Add(-1)
	}
	v.mayKeep = may
}

// Require sets the results of the required checks, and runs the fit or unfit hooks. Only the loop calls it.
func (v *VIP) Require(unfit, unknown error) {
	v.fitness.require(unfit, unknown)
	v.events.checked(unfit, unknown)
}

// SetDead reports that the owner's host is dead, or with nil that it is not. Only the loop calls it.
func (v *VIP) SetDead(d *hostwatch.Dead) {
	before := v.dead.Swap(d)
	if (before == nil) != (d == nil) || (d != nil && (before.Session != d.Session || before.Overtaken != d.Overtaken)) {
		v.Update()
		v.Waits.Invalidate()
	}
}

// Watched returns the member that serves the address without the keys showing it, or an empty string.
func (v *VIP) Watched() string {
	if d := v.deputy.running.Load(); d != nil {
		return d.Watched()
	}
	return ""
}

// OnHostHeard reports that a host that counted as dead answers again. Only the loop calls it.
func (v *VIP) OnHostHeard() { v.news.set(hostHeard) }

// OnRemoved reports that the kernel has removed the address from an interface. Only the loop calls it.
func (v *VIP) OnRemoved(ifindex int) {
	if v.link.Index == ifindex {
		v.news.set(mayBeRemoved)
	}
	if v.fitness.isForeign() {
		v.fitness.recheckForeign()
	}
}

// OnForeign reports that another program has bound the address. An active VIP checks the kernel itself, and a
// pending bind fails. Only the loop calls it.
func (v *VIP) OnForeign() {
	v.news.set(mayBeForeign)
	if v.state.get() == stateStandby {
		v.fitness.recheckForeign()
	}
}

// Update passes the current description to the contender. Any goroutine may call it; it never blocks.
func (v *VIP) Update() {
	v.updating.Lock()
	defer v.updating.Unlock()
	if !v.closed {
		v.contender.Set(v.lock())
	}
	v.news.wake.Set()
	v.deputy.update()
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
		Owner:        v.process.On(v.link.Name, here.Local, cfg.Addr()).Encode(),
		Ineligible:   v.Ineligible(),
		Failing:      v.events.failure(),
		Logger:       v.log.Named("lease"),
		Unbound:      cfg.Unbound,
		Keep:         cfg.KeepOnOutage,
		Strict:       cfg.Takeover == config.TakeoverStrict,
		Kept:         v.events.stayed, // a reload may have removed the hooks that have prepared it
	}
	l.OwnerServes, l.MemberAnswers = v.segment.ownerServes, v.segment.memberAnswers
	if k := v.kept.Load(); k != nil {
		l.Keeping = k.nonce
	}
	v.deputy.describe(&l)
	if d := v.dead.Load(); d != nil {
		l.Dead, l.Overtaken = d.Session, d.Overtaken
	}
	l.UnfitIneligible, l.Unfit = v.fitness.unfit()
	if timeout := v.hooks.Timeout(config.HookPreRelease, cfg.Addr()); timeout > 0 {
		l.Prepare, l.PrepareTimeout = v.events.prepare, timeout
	}
	return l
}
