package vip

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/netif"
)

const (
	refreshInterval = time.Second
	// rebindLimit is how often within rebindWindow another program may remove the
	// address before the VIP is released.
	rebindLimit  = 5
	rebindWindow = time.Minute
	// activeWatchdog is the watchdog period of an active address and of its release. An event comes every
	// refreshInterval, but Consul may take confirmTimeout, and max_arp_rate some seconds.
	activeWatchdog = 15 * time.Second
)

// active is a VIP while its address is bound and announced.
type active struct {
	// Set by activate, never changed.
	*VIP
	*tenure
	*binding   // unbound while the lock is not certain
	listener   link.Listener
	freed      freed
	began      time.Duration
	phases     *phases
	announcing *announcing

	// Owned by the goroutine of Run. Times are on the clock of the hold.
	// doubted is when another host may have got the address, or 0: this host heard neither others nor Consul, or
	// the lifetime had ended. Consul must confirm the lock before the next bind.
	doubted     time.Duration
	returned    time.Duration          // time of a silent previous owner's first late claim, or 0
	tolerated   time.Duration          // time of the last claim that did not end the tenure, or 0
	due         semaphore              // bindSem while a bind is queued, or else nil
	linkChanged <-chan struct{}        // closes at the link's next change
	renewed     int                    // the link's Renewed at the last restart of the announcements
	claims      <-chan announcer.Claim // nil while calm is set: claims wait in the listener
	calm        <-chan time.Time       // fires when claims are handled again
	ready       readyWatch             // for a member that has the lock, if the address may be kept
	rebound     []time.Duration        // when another program had removed the address
}

// activate starts to announce a bound address. l has been listening since before the address was free.
func activate(ctx context.Context, t *takeover, b *binding, l link.Listener, f freed, p *phases) *active {
	a := &active{VIP: t.VIP, tenure: t.tenure, binding: b, listener: l, freed: f, began: t.Now(), phases: p, claims: l.Claims()}
	here, _ := a.link.State()
	a.renewed = here.Renewed
	a.bound.Store(b)
	a.deputy.serves()
	if a.kept.Swap(nil) != nil {
		a.Update()
	}
	if a.Config().Takeover != config.TakeoverStrict { // which has waited for their TTL
		t.Silent(f.unanswered, a.returnsWithin())
	}
	t.Bound(p.untilBound())
	a.waiting.begin("")
	if a.MaxARPRate > 0 && !t.resumed {
		a.waiting.begin(waitAnnouncement)
	}
	a.announcing = a.announce(ctx)
	a.enter(stateActive, "address bound", "interface", a.link.Name)
	a.events.acquired(t.tenure, f, "address bound")
	return a
}

// run refreshes the address's lifetime and handles claims, link events and kernel events.
func (a *active) run(ctx context.Context) (o outcome) {
	tick := time.NewTimer(latest.Align(time.Now(), refreshInterval))
	defer tick.Stop()
	defer func() { a.ready.stop() }()
	o = a.followLink()
	if o.done() {
		return o
	}
	for !o.done() && ctx.Err() == nil {
		var confirmed <-chan struct{} // matters only while the address is unbound
		if a.address == nil {
			confirmed = a.CertainChanged()
		}
		a.alive.Turn(activeWatchdog)
		a.followKeep()
		select {
		case <-ctx.Done():
		case claim := <-a.claims:
			o = a.handleClaim(ctx, claim)
		case <-a.calm:
			a.claims, a.calm = a.listener.Claims(), nil
		case <-tick.C:
			o = a.onTick(ctx, tick)
		case <-a.news.wake:
			o = a.onNews(ctx)
		case <-confirmed:
			a.due = a.bindSem
		case a.due <- struct{}{}:
			o = a.refresh(ctx)
			<-a.due
			a.due = nil
		case <-a.ready.heard:
			o = outcome{how: gaveWay, err: errGaveWay}
		case o = <-a.deputy.yield:
		case <-a.deputy.announce:
			a.announcing.restart.Set()
		case <-a.linkChanged:
			o = a.followLink()
			if !o.done() {
				a.onLinkChanged()
			}
		}
	}
	if !o.done() {
		o.how = holdEnded
	}
	return o
}

// onTick extends the address's lifetime and schedules the next tick.
func (a *active) onTick(ctx context.Context, tick *time.Timer) outcome {
	tick.Reset(latest.Align(time.Now(), refreshInterval))
	if o := a.checkIsolation(ctx); o.done() {
		return o
	}
	return a.renew(ctx)
}

// followLink ends the tenure if the link is unusable, and subscribes to the link's next change.
func (a *active) followLink() outcome {
	here, changed := a.link.State()
	a.linkChanged = changed
	if !here.Usable {
		return outcome{how: linkDown, err: link.ErrDown}
	}
	return outcome{}
}

// onLinkChanged restarts the announcements if [link.State].Renewed has changed.
func (a *active) onLinkChanged() {
	if here, _ := a.link.State(); here.Up && here.Renewed != a.renewed {
		a.renewed = here.Renewed
		a.announcing.restart.Set()
	}
}

// onNews checks for another program's address first, which a refresh would adopt.
func (a *active) onNews(ctx context.Context) (o outcome) {
	if a.news.take(hostHeard) {
		a.onHeard()
	}
	if a.news.take(mayBeForeign) {
		o = a.checkForeign()
	}
	if !o.done() && a.news.take(mayBeRemoved) {
		o = a.renew(ctx)
	}
	return o
}

// mayAnnounce reports whether the address may be announced. The announcer calls it before every frame.
func (a *active) mayAnnounce() bool {
	may := a.Certain() && a.Remaining() > 0 && a.inKernel()
	if may {
		a.phases.announced(a.log, a.metrics)
		a.waiting.end(waitAnnouncement)
	}
	return may
}

// checkForeign reads from the kernel whether another program has bound the address. The event that said so may be
// older than the bind.
func (a *active) checkForeign() outcome {
	if a.address == nil {
		return outcome{} // the next bind detects it
	}
	err := a.address.Taken()
	switch {
	case err == nil:
		return outcome{}
	case errors.Is(err, netif.ErrForeign):
		// Our unbind may remove that program's address too, and the program then adds it again. So back off before
		// acquiring the lock again.
		a.fitness.fail(err)
		return a.fitness.boundByOther(err)
	}
	return outcome{how: failed, err: cause.Failure.Wrap(err)}
}

// keeps returns the nonce of a tenure that may outlast its hold, or an empty string.
func (a *active) keeps() string {
	if !a.Config().KeepOnOutage {
		return ""
	}
	return a.Keeps()
}

// outlastsHold reports whether the address may stay beyond the hold, because every later owner will ask this host.
func (a *active) outlastsHold() bool { return a.keeps() != "" || a.deputy.on() }

// followKeep listens for ready while the record says that the address may be kept. Until the hold ends, that is all
// that on_outage = "keep" changes: the owner stops only where it would without.
func (a *active) followKeep() {
	if keep := a.keeps(); keep != a.ready.keep {
		a.ready.stop()
		a.ready = watchReady(a.handover, keep)
	}
}

// announcing is the goroutine that announces an address.
type announcing struct {
	cancel  context.CancelFunc
	restart latest.Wake // starts the schedule from its beginning
	done    sync.WaitGroup
}

// announce announces the address to the segment, and with reset_connections to this host's own clients, in
// goroutines that run until stop is called or ctx ends.
func (a *active) announce(ctx context.Context) *announcing {
	ctx, cancel := context.WithCancel(ctx)
	n := &announcing{cancel: cancel, restart: latest.NewWake()}
	n.done.Go(func() {
		err := a.segment.announce(ctx, a.mayAnnounce, n.restart)
		if err != nil && ctx.Err() == nil && !errors.Is(err, announcer.ErrClosed) { // the link reports that
			a.log.Error("announcing failed", "error", err)
		}
	})
	if a.resets.enabled() {
		n.done.Go(func() { a.resets.promptClients(ctx) })
	}
	return n
}

// stop ends the goroutine. After it returns no more frames leave this host.
func (n *announcing) stop() {
	n.cancel()
	n.done.Wait()
}
