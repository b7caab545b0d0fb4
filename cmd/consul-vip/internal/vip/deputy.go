package vip

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/failover"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/lease"
)

// deputy connects a VIP with its [failover.Deputy], and is that one's [failover.Address]. It does nothing until a
// member has the address with on_outage = "failover". It is safe for concurrent use.
type deputy struct {
	v *VIP
	// mayBind is held by the one tenure or bid that may bind the address.
	mayBind  semaphore
	yield    chan outcome // for the goroutine that serves the address
	announce latest.Wake  // the same
	since    atomic.Pointer[time.Time]
	servedBy atomic.Pointer[string]
	running  atomic.Pointer[failover.Deputy]

	mu   sync.Mutex      // guards ctx, and the start of the goroutine
	ctx  context.Context // nil unless the VIP runs
	done sync.WaitGroup
}

// run lets the deputy start until stop is called.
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

// update starts the deputy when it is first needed, and tells it of a change.
func (d *deputy) update() {
	if running := d.running.Load(); running != nil {
		running.Wake()
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if v, ctx := d.v, d.ctx; ctx != nil && d.asks() && d.running.Load() == nil {
		running := failover.NewDeputy(v.Failover, d, v.Config().Addr(), v.link, v.log)
		d.running.Store(running)
		d.done.Go(func() { running.Run(ctx) })
	}
}

// configured reports whether this host has the mode. Signals would exceed max_arp_rate.
func (d *deputy) configured() bool {
	return d.v.Config().FailoverOnOutage && d.v.MaxARPRate == 0 && d.v.Failover != nil
}

// asks reports whether a takeover must ask for a member that stands in. One that is cut off from Consul would not know
// that this host lacks the mode.
func (d *deputy) asks() bool {
	if d.v.MaxARPRate > 0 || d.v.Failover == nil {
		return false
	}
	keys, _ := d.v.locks.State()
	return d.configured() || (keys != nil && keys.MayStandIn(d.v.Config().Addr().String()))
}

// active returns the running deputy if all members have the mode, or else nil.
func (d *deputy) active() *failover.Deputy {
	if running := d.running.Load(); running != nil && running.On() {
		return running
	}
	return nil
}

func (d *deputy) on() bool { return d.active() != nil }

// serves notes that the address is bound here, unless it has been all along.
func (d *deputy) serves() {
	if d.since.CompareAndSwap(nil, new(time.Now())) {
		select {
		case <-d.yield: // meant for an earlier binding
		default:
		}
	}
	d.update()
}

// leaves notes that the address is about to be unbound.
func (d *deputy) leaves() {
	d.since.Store(nil)
	d.update()
}

// unbound tells the other members that nobody has the address.
func (d *deputy) unbound() {
	if running := d.active(); running != nil {
		running.Stopped()
	}
}

// describe adds the mode to the description of the lock.
func (d *deputy) describe(l *lease.Lock) {
	l.Failover = d.v.Config().FailoverOnOutage
	if l.Failover && d.v.MaxARPRate > 0 {
		l.FailoverOff = "max_arp_rate is set"
	}
	l.Serving = d.v.Keeping() && d.on()
	if node := d.servedBy.Load(); node != nil {
		l.ServedBy = *node
	}
}

// Standing implements [failover.Address].
func (d *deputy) Standing() failover.Standing {
	v := d.v
	_, unfit := v.fitness.unfit()
	s := failover.Standing{
		Mode: d.configured(), Keeping: v.Keeping(), Fit: unfit == nil, DeadMan: v.Config().DeadMan,
		Able: v.fitness.unable() == nil && v.fitness.cannotKeep() == nil,
	}
	if since := d.since.Load(); since != nil && v.Serving() {
		s.Since = *since
	}
	if dead := v.dead.Load(); dead != nil {
		s.Dead, s.DeadSince = dead.Node, dead.Since
	}
	return s
}

// Confirm implements [failover.Address].
func (d *deputy) Confirm(ctx context.Context) bool {
	t := d.v.held.Load()
	return t != nil && t.Confirm(ctx, t.Now()) == nil
}

// Reserve implements [failover.Address].
func (d *deputy) Reserve() (release func(), ok bool) {
	select {
	case d.mayBind <- struct{}{}:
	default:
		return nil, false
	}
	if d.v.Keeping() { // it is on its way out
		<-d.mayBind
		return nil, false
	}
	d.v.endKeeper(errOtherTenure)
	d.v.resets.stop()
	return func() { <-d.mayBind }, true
}

// StandIn implements [failover.Address].
func (d *deputy) StandIn(l failover.Loss, valid func() bool) bool {
	v, cfg := d.v, d.v.Config()
	v.news.take(mayBeRemoved | mayBeForeign)
	b, listener := &binding{now: v.Failover.Now}, v.link.Wire.Listen(cfg.Addr())
	began := b.now()
	if !valid() || !d.bind(b, valid) {
		listener.Close()
		return false
	}
	b.setExpiry(began + cfg.DeadMan)
	v.bound.Store(b)
	v.enter(stateStandingIn, string(l.Cause), "previous_owner", l.From)
	v.log.Warn("serving the address without its lock, because Consul does not answer")
	v.events.stoodIn(l)
	v.startKeeper(&keeper{VIP: v, binding: b, rivals: &rivals{}}, listener)
	return true
}

// bind binds the address, and unbinds it again if the bid has not lasted.
func (d *deputy) bind(b *binding, valid func() bool) bool {
	v := d.v
	address, err := v.kernel.Bind(v.link.Index, v.Config().Prefix, v.Config().DeadMan)
	if err != nil {
		if v.fitness.refused(err).how == failed {
			v.fitness.leaveToOthers("the kernel refuses the address", err)
		}
		return false
	}
	b.address = address
	if valid() {
		return true
	}
	logUnbind(v.core, b.unbind(), errBidLost, nil)
	return false
}

var errBidLost = errors.New("the kernel took too long, or another member has objected")

// GiveWay implements [failover.Address].
func (d *deputy) GiveWay(ctx context.Context, reason error, planned bool) {
	o := outcome{how: unkept, err: reason}
	if planned {
		o.how = leftToOther
		d.prepare(ctx, reason)
	}
	if d.since.Swap(nil) == nil {
		return // it is on its way out already
	}
	select {
	case d.yield <- o:
	default:
	}
}

// prepare runs the pre_release hooks, which lease does before a transfer.
func (d *deputy) prepare(ctx context.Context, reason error) {
	if timeout := d.v.hooks.Timeout(config.HookPreRelease, d.v.Config().Addr()); timeout > 0 {
		ctx, cancel := context.WithTimeout(ctx, min(timeout, d.v.Config().DeadMan-refreshInterval))
		defer cancel()
		d.v.events.prepare(ctx, reason)
	}
}

// Announce implements [failover.Address].
func (d *deputy) Announce() { d.announce.Set() }

// ServedBy implements [failover.Address].
func (d *deputy) ServedBy(node string) {
	if before := d.servedBy.Swap(&node); before != nil && *before != node || before == nil && node != "" {
		d.v.Update()
	}
}
