package vip

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/netif"
)

const (
	refreshInterval = time.Second
	// activeWatchdog is the watchdog period of an active address and of its release. An event comes every
	// refreshInterval, but Consul may take confirmTimeout, and max_arp_rate some seconds.
	activeWatchdog = 15 * time.Second
)

// active is a tenure while its address is bound and announced. Its times are on the clock of the hold.
type active struct {
	// Set by activate, never changed.
	vip           *VIP
	tenure        *tenure
	hold          hold     // of the tenure
	binding       *binding // unbound while the lock is in doubt
	listener      link.Listener
	began         time.Duration
	phases        *phases
	announcements *announcements

	// Owned by the goroutine of Run.
	previous previousOwners
	// unconfirmedSince is when another host may have got the address, or 0: this host heard neither other hosts nor
	// Consul, or the lifetime had ended. Consul must confirm the lock before the next bind.
	unconfirmedSince time.Duration
	lastTolerated    time.Duration          // when a stranger's claim last left the tenure running, or 0
	bindQueue        semaphore              // bindSem while a bind is queued, or else nil
	linkChanged      <-chan struct{}        // closes at the link's next change
	linkRenewals     int                    // the link's Renewed at the last restart of the announcements
	claims           <-chan announcer.Claim // nil during a pause; claims then wait in the listener
	resumeClaims     <-chan time.Time       // fires when the pause ends
	ready            readyWatch             // if the address may be kept
	reconfigurations reconfigurations
	ipv6Wait         ipv6Wait
}

// activate starts to announce a bound address. l has been listening since before the address was free.
func activate(ctx context.Context, t *takeover, b *binding, l link.Listener, f freed, p *phases) *active {
	v, now := t.vip, t.hold.Now()
	here, _ := v.Link().State()
	a := &active{
		vip: v, tenure: t.tenure, hold: t.hold, binding: b, listener: l, began: now, phases: p, claims: l.Claims(),
		previous: previousOwners{tenure: t.tenure, freed: f, config: v.Config, boundAt: now}, linkRenewals: here.Renewed,
	}
	v.binding.Store(b)
	v.deputy.afterBind()
	if v.keepNonce.Swap(nil) != nil {
		v.Update()
	}
	if v.Config().Takeover != config.TakeoverStrict { // a strict takeover has waited for their TTL
		a.hold.Silent(f.unanswered, a.previous.longestLifetime())
	}
	a.hold.Bound(p.untilBound())
	v.waiting.begin("")
	if v.env.MaxARPRate > 0 && !t.tenure.resumed && !t.tenure.adopted {
		v.waiting.begin(waitAnnouncement)
	}
	a.announcements = a.startAnnouncements(ctx)
	reason := "address bound"
	if t.tenure.adopted {
		reason = "address adopted"
	}
	v.state.enter(stateActive, reason, "interface", v.Link().Name)
	v.events.acquired(t.tenure, f, reason)
	return a
}

// run refreshes the address's lifetime and handles claims, link events and kernel events.
func (a *active) run(ctx context.Context) (o outcome) {
	v := a.vip
	tick := time.NewTimer(latest.Align(time.Now(), refreshInterval))
	defer tick.Stop()
	defer func() { a.ready.stop() }()
	o = a.followLink()
	for !o.done() && ctx.Err() == nil {
		var confirmed <-chan struct{} // matters only while the address is unbound
		if a.binding.address == nil {
			confirmed = a.hold.CertainChanged()
		}
		v.alive.Turn(activeWatchdog)
		a.followKeep(v.deputy.mode())
		select {
		case <-ctx.Done():
		case claim := <-a.claims:
			o = a.handleClaim(ctx, v.deputy.mode(), claim)
		case <-a.resumeClaims:
			a.claims, a.resumeClaims = a.listener.Claims(), nil
		case <-tick.C:
			tick.Reset(latest.Align(time.Now(), refreshInterval))
			o = a.onTick(ctx, v.deputy.mode())
		case <-a.ipv6Wait.retry:
			o = a.refreshOrQueue(ctx, v.deputy.mode())
		case <-v.news.wake:
			o = a.onNews(ctx, v.deputy.mode())
		case <-confirmed:
			a.bindQueue = v.env.bindSem
		case a.bindQueue <- struct{}{}:
			o = a.refresh(ctx, v.deputy.mode())
			<-a.bindQueue
			a.bindQueue = nil
		case <-a.ready.heard:
			o = outcome{how: gaveWay, err: errGaveWay}
		case o = <-v.deputy.yield:
		case <-v.deputy.reannounce:
			a.announcements.restart.Set()
		case <-a.linkChanged:
			o = a.onLinkEvent()
		}
	}
	if !o.done() {
		o.how = holdEnded
	}
	return o
}

func (a *active) onTick(ctx context.Context, mode outageMode) outcome {
	if o := a.checkIsolation(ctx, mode); o.done() {
		return o
	}
	return a.refreshOrQueue(ctx, mode)
}

// followLink ends the tenure if the link is unusable, and subscribes to the link's next change.
func (a *active) followLink() outcome {
	here, changed := a.vip.Link().State()
	a.linkChanged = changed
	if !here.Usable {
		return outcome{how: linkDown, err: link.ErrDown}
	}
	return outcome{}
}

// onLinkEvent is followLink, and restarts the announcements if [link.State].Renewed has changed.
func (a *active) onLinkEvent() outcome {
	o := a.followLink()
	if here, _ := a.vip.Link().State(); !o.done() && here.Up && here.Renewed != a.linkRenewals {
		a.linkRenewals = here.Renewed
		a.announcements.restart.Set()
	}
	return o
}

// onNews checks for another program's address before it refreshes, because a refresh would adopt that address.
func (a *active) onNews(ctx context.Context, mode outageMode) (o outcome) {
	news := &a.vip.news
	if news.take(hostHeard) && a.previous.anyMayReturn() {
		a.announcements.restart.Set() // so that the host notices, if it still has the address
	}
	if news.take(mayBeForeign) {
		o = a.checkForeign()
	}
	if !o.done() && news.take(mayBeRemoved) {
		o = a.refreshOrQueue(ctx, mode)
	}
	return o
}

// mayAnnounce reports whether the address may be announced. The announcer calls it before every frame.
func (a *active) mayAnnounce() bool {
	may := a.hold.Certain() && a.hold.Remaining() > 0 && a.binding.inKernel()
	if may {
		a.phases.finish(a.vip.log, a.vip.env.metrics)
		a.vip.waiting.end(waitAnnouncement)
	}
	return may
}

// checkForeign reads from the kernel whether another program has bound the address. The event that said so may be
// older than the bind.
func (a *active) checkForeign() outcome {
	if a.binding.address == nil {
		return outcome{} // the next bind detects it
	}
	err := a.binding.address.Taken()
	switch {
	case err == nil:
		return outcome{}
	case errors.Is(err, netif.ErrForeign):
		// Our unbind may remove that program's address too, and the program then adds it again. So back off before
		// acquiring the lock again.
		a.vip.fitness.startBackOff(err)
		return a.vip.fitness.boundByOther(err)
	}
	return outcome{how: failed, err: cause.Failure.Wrap(err)}
}

// followKeep listens for ready while the record says that the address may be kept. Until the hold ends, that is all
// that on_outage = "keep" changes: the owner stops only where it would stop without the mode.
func (a *active) followKeep(mode outageMode) {
	if nonce := mode.nonce(a.hold); nonce != a.ready.nonce {
		a.ready.stop()
		a.ready = watchReady(a.vip.handover, nonce)
	}
}

// announcements are the goroutines that announce an address.
type announcements struct {
	cancel  context.CancelFunc
	restart latest.Wake // starts the schedule from its beginning
	done    sync.WaitGroup
}

// startAnnouncements announces the address to the segment, and with reset_connections to this host's own clients, in
// goroutines that run until stop is called or ctx ends.
func (a *active) startAnnouncements(ctx context.Context) *announcements {
	v := a.vip
	ctx, cancel := context.WithCancel(ctx)
	n := &announcements{cancel: cancel, restart: latest.NewWake()}
	n.done.Go(func() {
		if a.tenure.adopted { // nobody has listened for claims meanwhile
			_ = v.Link().Wire.Probe(ctx, v.Config().Addr()) // the wire logs a frame that it cannot send
		}
		err := v.segment.announce(ctx, a.mayAnnounce, n.restart)
		if err != nil && ctx.Err() == nil && !errors.Is(err, announcer.ErrClosed) { // the link reports a closed wire
			v.log.Error("announcing failed", "error", err)
		}
	})
	if v.resets.enabled() && !a.tenure.adopted {
		n.done.Go(func() { v.resets.promptClients(ctx) })
	}
	return n
}

// stop ends the goroutines. After it returns no more frames leave this host.
func (n *announcements) stop() {
	n.cancel()
	n.done.Wait()
}
