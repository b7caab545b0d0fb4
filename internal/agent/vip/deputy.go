package vip

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/failover"
	"github.com/consul-vip/consul-vip/lease"
)

// deputy connects a VIP with its [failover.Deputy], for which it implements [failover.Address]. It does nothing until a
// member has the address with on_outage = "failover". It is safe for concurrent use.
type deputy struct {
	vip *VIP
	// mayBind is held by the one tenure or bid that may bind the address.
	mayBind semaphore
	yield   chan outcome // tells the owner to unbind the address

	protocol atomic.Pointer[failover.Deputy] // nil until it is first needed
	boundAt  atomic.Pointer[time.Time]       // nil unless this host serves the address, and will go on
	server   atomic.Pointer[string]          // the member that serves without the lock, while this host holds the lock

	mu   sync.Mutex      // guards ctx, and the start of the goroutine
	ctx  context.Context // nil unless the VIP runs
	done sync.WaitGroup
}

// run allows the protocol to run until stop is called.
func (d *deputy) run(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	d.mu.Lock()
	d.ctx = ctx
	d.mu.Unlock()
	d.update()
	return func() {
		d.mu.Lock()
		d.ctx = nil
		d.mu.Unlock()
		cancel()
		d.done.Wait()
	}
}

// update starts the protocol when it is first needed, and afterwards wakes it because of a change.
func (d *deputy) update() {
	if p := d.protocol.Load(); p != nil {
		p.Wake()
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if v, ctx := d.vip, d.ctx; ctx != nil && d.protocol.Load() == nil && d.mode().needsClearance {
		p := failover.NewDeputy(v.env.Failover, d, v.Config().Addr(), v.Link(), v.log)
		d.protocol.Store(p)
		d.done.Go(func() { p.Run(ctx) })
	}
}

// canSignal reports whether this process can send the signals of "failover". They would exceed max_arp_rate.
func (d *deputy) canSignal() bool { return d.vip.env.MaxARPRate == 0 && d.vip.env.Failover != nil }

// mode reads the outage mode.
func (d *deputy) mode() outageMode {
	cfg := d.vip.Config()
	m := outageMode{keep: cfg.KeepOnOutage}
	if !d.canSignal() {
		return m
	}
	keys, _ := d.vip.env.locks.State()
	m.needsClearance = cfg.FailoverOnOutage || (keys != nil && keys.MayStandIn(d.vip.state.vip))
	if p := d.protocol.Load(); p != nil && p.On() {
		m.deputy = p
	}
	return m
}

// afterBind notes that this host serves the address. If it has served all along, the earlier time stays.
func (d *deputy) afterBind() {
	if d.boundAt.CompareAndSwap(nil, new(time.Now())) {
		select {
		case <-d.yield: // meant for an earlier binding
		default:
		}
	}
	d.update()
}

// beforeUnbind notes that this host is about to stop serving the address.
func (d *deputy) beforeUnbind() {
	d.boundAt.Store(nil)
	d.update()
}

// describe adds the mode to the description of the lock.
func (d *deputy) describe(l *lease.Lock) {
	l.Failover = d.vip.Config().FailoverOnOutage
	if l.Failover {
		l.FailoverOff = d.whyOff()
	}
	l.Serving = d.vip.Keeping() && d.mode().failsOver()
	if node := d.server.Load(); node != nil {
		l.ServedBy = *node
	}
}

// whyOff returns why this host could never bid, or an empty string. An IPv6 link-local address does not count, because
// each return of the link takes it away for a moment.
func (d *deputy) whyOff() string {
	v := d.vip
	here, _ := v.Link().State()
	switch {
	case v.env.MaxARPRate > 0:
		return "max_arp_rate is set"
	case here.Up && len(here.Identity.MACs) > 0 && v.Config().Addr().Is4() && !v.segment.source().IsValid():
		return v.Link().Name + " has no IPv4 address of its own"
	}
	return ""
}

// Standing implements [failover.Address].
func (d *deputy) Standing() failover.Standing {
	v := d.vip
	_, unfit := v.fitness.unfit()
	unable := cmp.Or(v.fitness.cannotKeep(), v.fitness.unable())
	s := failover.Standing{
		Mode: v.Config().FailoverOnOutage && d.canSignal(), Keeping: v.Keeping(), Fit: unfit == nil, DeadMan: v.Config().DeadMan,
		Able: unable == nil, Unchecked: errors.Is(unable, ErrNotChecked), Pause: ToleratedPause(v.Config()), InDoubt: v.doubt.lasts.Load(),
	}
	if v.remote.Load() { // it may hear no owner, and would bid in every outage
		s.Fit, s.Able = false, false
	}
	if since := d.boundAt.Load(); since != nil && v.Serving() {
		s.Since = *since
	}
	if dead := v.dead.Load(); dead != nil {
		s.Dead, s.DeadSince = dead.Node, dead.Since
		miss, _ := dead.Silent.Get()
		s.DeadUntil = miss.Until
	}
	return s
}

// Confirm implements [failover.Address].
func (d *deputy) Confirm(ctx context.Context) bool {
	t := d.vip.tenure.Load()
	return t != nil && t.hold.Confirm(ctx, t.hold.Now()) == nil
}

// Reserve implements [failover.Address].
func (d *deputy) Reserve() (release func(), ok bool) {
	select {
	case d.mayBind <- struct{}{}:
	default:
		return nil, false
	}
	if d.vip.Keeping() || d.vip.leftover.Load() != nil { // the address is about to be unbound, or adopted
		<-d.mayBind
		return nil, false
	}
	d.vip.endKeeper(errOtherTenure)
	d.vip.resets.stop()
	return func() { <-d.mayBind }, true
}

// StandIn implements [failover.Address].
func (d *deputy) StandIn(l failover.Loss, valid func() bool) bool {
	v := d.vip
	v.news.take(mayBeRemoved | mayBeForeign) // events from before the bind mean nothing
	b, listener := v.newBinding(v.env.Failover.Now), v.listen()
	switch r := b.put(bidPermit{v.Config().DeadMan, valid}); {
	case r.refused != nil:
		if v.fitness.refused(r.refused).how == failed {
			v.fitness.leaveToOthers("the kernel refuses the address", r.refused)
		}
	case r.removal != notRemoved:
		v.logUnbind(r.stuck, errBidLost, nil)
	case r.change == addition:
		v.binding.Store(b)
		v.state.enter(stateStandingIn, string(l.Cause), "previous_owner", l.From)
		v.log.Warn("serving the address without its lock, because Consul does not answer")
		keys, _ := v.env.locks.State()
		v.events.stoodIn(l, keys.Locks[v.state.vip].Record)
		(&keeper{owner: v.newOwner(b, listener)}).start()
		return true
	}
	listener.Close()
	return false
}

var errBidLost = errors.New("the kernel took too long, or another member has objected")

// GiveWay implements [failover.Address].
func (d *deputy) GiveWay(ctx context.Context, reason error, planned bool) {
	o := outcome{how: cannotKeep, err: reason}
	if planned {
		o.how = leftToOther
		d.prepare(ctx, reason)
	}
	if d.boundAt.Swap(nil) == nil {
		return // the address is about to be unbound anyway
	}
	select {
	case d.yield <- o:
	default:
	}
}

// prepare runs the pre_release hooks, as package lease does before a transfer. They must end before the lifetime does.
func (d *deputy) prepare(ctx context.Context, reason error) {
	if timeout := d.vip.env.hooks.Timeout(config.HookPreRelease, d.vip.Config().Addr()); timeout > 0 {
		ctx, cancel := context.WithTimeout(ctx, min(timeout, d.vip.Config().DeadMan-refreshInterval))
		defer cancel()
		d.vip.events.prepare(ctx, reason)
	}
}

// Announce implements [failover.Address].
func (d *deputy) Announce() { d.vip.reannounce.Set() }

// Stayed implements [failover.Address].
func (d *deputy) Stayed(rival string) { d.vip.events.outlasted(rival) }

// ServedBy implements [failover.Address].
func (d *deputy) ServedBy(node string) {
	if before := d.server.Swap(&node); before != nil && *before != node || before == nil && node != "" {
		d.vip.Update()
	}
}
