package vip

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/failover"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/clock"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// readyTries is how often the successor sends ready before it probes: a frame may get lost.
	readyTries = 3
	// releasedTimeout limits the owner's sending of released, and the successor's wait for it after each ready.
	releasedTimeout = 50 * time.Millisecond

	// unknownTTL is the minimum TTL that is assumed for a previous owner whose record has none.
	unknownTTL = 30 * time.Second
)

// missTimeout is how long a takeover waits for the host check's next miss. What delays a miss, such as late timers
// or a silent witness, also delays a proof.
const missTimeout = time.Second

// cappedMissTimeout replaces missTimeout under max_arp_rate, where the frames of a miss wait behind the announcements
// of the victim's addresses.
const cappedMissTimeout = 6 * time.Second

// proofCost is added for each takeover that waits already. Hundreds of proofs at once would make all timers late, so
// that no miss could follow.
const proofCost = 4 * time.Millisecond

// freed says since when no other kernel is known to have the address. Older claims are a previous owner's.
type freed struct {
	since time.Time
	// silent are the previous owners that never answered. One may return with the address until its lifetime ends.
	silent []announcer.Host
	// unanswered are the same owners as a record names them.
	unanswered []leasestate.Before
}

// takeover is a tenure until its address is bound. It belongs to the goroutine of Run.
type takeover struct {
	*VIP
	*tenure
	clearance *failover.Clearance // nil without on_outage = "failover"
}

// run makes the address active, unless the outcome says why not. The caller closes its listener.
func (t *takeover) run(ctx context.Context) (a *active, o outcome) {
	f, b := t.resume()
	t.enter(stateAcquired, "lock acquired", t.fields()...)
	phases := newPhases(t.tenure)
	// The listener keeps every claim from here on; handleClaim ignores those from before the proof.
	listener := t.link.Wire.Listen(t.Config().Addr())
	for b == nil && !o.done() {
		f, b, o = t.obtain(ctx, phases)
		if o.how == notCleared {
			o = t.awaitConsul(ctx)
			if !o.done() {
				f, b = t.resume()
			}
		}
	}
	if b == nil {
		listener.Close()
		return nil, o
	}
	return activate(ctx, t, b, listener, f, phases), o
}

// awaitConsul lets the deputy bid until Consul confirms the lock.
func (t *takeover) awaitConsul(ctx context.Context) outcome {
	<-t.deputy.mayBind
	defer func() { t.deputy.mayBind <- struct{}{} }()
	t.waiting.begin(waitConfirmation)
	if t.Confirm(ctx, t.Now()) != nil {
		return outcome{how: holdEnded}
	}
	return outcome{}
}

// resume ends the keeper. It returns the kept address if no other holder of the lock can have bound it: there was none,
// or each has asked first.
func (t *takeover) resume() (f freed, b *binding) {
	k := t.keeper
	if own := k != nil && k.nonce != "" && t.previous.State == leasestate.RecordHeld && t.previous.Keep == k.nonce; !own && !t.deputy.on() {
		return f, t.endKeeper(errOtherTenure)
	}
	f.since, f.unanswered = time.Now(), t.previous.PreviousOwners().Without(t.locks.Node()).All()
	b = t.endKeeper(errResumed)
	t.resumed = b != nil
	return f, b
}

// obtain binds the address once no other kernel has it.
func (t *takeover) obtain(ctx context.Context, phases *phases) (f freed, b *binding, o outcome) {
	if t.handedOver() {
		// Confirm the lock while the owner still serves, so that the bind need not wait for Consul.
		// After an error ctx has ended.
		confirm := func() {
			if !t.deputy.on() { // else the deputy could not bid while Consul does not answer
				_ = t.Confirm(ctx, t.Now()-longestGap/2)
			}
		}
		defer t.handovers.from(t.previous.From).begin(ctx, handoverStall+t.segment.listTime(), confirm)()
	}
	t.clearance = nil
	if t.deputy.running.Load() == nil {
		t.deputy.update()
	}
	running := t.deputy.running.Load()
	if running == nil || !t.deputy.asks() {
		return t.bindWhenFree(ctx, phases)
	}
	t.clearance = failover.AwaitClearance(ctx, running, t.segment.hostsOf(t.before), t.handedOver(), func() { t.waiting.begin(waitMember) })
	if t.clearance == nil {
		return f, nil, outcome{how: notCleared}
	}
	defer t.clearance.Close()
	if t.handedOver() {
		_ = t.Confirm(t.clearance.Context, t.Now()-longestGap/2) // as above
	}
	f, b, o = t.bindWhenFree(t.clearance.Context, phases)
	if o.how == holdEnded {
		o.how = notCleared
	}
	return f, b, o
}

// cleared reports whether no other member can be about to bind the address without the lock.
func (t *takeover) cleared() bool {
	if t.clearance != nil {
		return t.clearance.Valid()
	}
	return !t.deputy.asks()
}

// bindWhenFree binds the address once no previous owner has it. If a dead host answers before the bind, it needs a proof.
func (t *takeover) bindWhenFree(ctx context.Context, phases *phases) (f freed, b *binding, o outcome) {
	for {
		f, o = t.awaitFree(ctx)
		if o.done() {
			return f, b, o
		}
		phases.proved()
		t.resets.stop()
		b, o = t.bind(ctx)
		if o.how != mayBeBack {
			phases.bound()
			return f, b, o
		}
	}
}

// awaitFree returns when no previous owner's kernel has the address any more. It does the waiting;
// [tenure.remaining] and [decide] make the decisions.
func (t *takeover) awaitFree(ctx context.Context) (f freed, o outcome) {
	began := time.Now()
	f.since = began
	if o := t.awaitLink(ctx); o.done() {
		return f, o
	}
	usable, stop := t.whileUsable(ctx)
	defer stop()
	release := notReleased
	switch {
	case len(t.previous.Silent) > 0 && t.releasedBeforeReady(usable):
		release = releasedEarly
	case t.handedOver() && t.exchangeReady(usable):
		f.since, release = time.Now(), releasedOnReady
	}
	before, silent := t.remaining(release)
	if t.Config().Takeover == config.TakeoverStrict && len(before) > 0 {
		before = t.awaitTTL(usable, before, t.ttlBegan(began))
		f.since = time.Now()
	}
	switch before, needed := decide(before, t.vacant, t.stranger != nil, t.victim != nil); {
	case needed == needNothing:
		t.victim.distrust() // or bind would ask for a miss, again and again
	case needed == needMiss && t.awaitMiss(usable):
		f.silent, f.unanswered = []announcer.Host{t.victim.host}, before
	default:
		t.victim.distrust()
		f, o = t.prove(usable, before)
	}
	f.silent, f.unanswered = append(f.silent, t.segment.hostsOf(silent)...), slices.Concat(f.unanswered, silent)
	switch {
	case ctx.Err() != nil:
		o = outcome{how: holdEnded}
	case usable.Err() != nil:
		o = outcome{how: linkDown, err: link.ErrDown}
	}
	return f, o
}

// evidence is what a takeover needs before it binds the address.
type evidence int

const (
	needNothing evidence = iota
	needMiss             // a recent miss of the host check, or else a proof
	needProof            // on the wire
)

// decide returns who may have the address, and the evidence that rules them out. After a vacancy that may
// be any machine. stolen means that the lock was stolen from a host that counted as dead.
func decide(before []leasestate.Before, vacant, contested, stolen bool) ([]leasestate.Before, evidence) {
	if anybody := (leasestate.Before{}); vacant && !slices.Contains(before, anybody) {
		before = append(slices.Clip(before), anybody)
	}
	switch {
	case len(before) == 0 && !contested:
		return nil, needNothing
	case stolen:
		return before, needMiss
	}
	return before, needProof
}

// awaitLink waits until the link is up, for [link.CarrierDebounce] at most.
func (t *takeover) awaitLink(ctx context.Context) outcome {
	for {
		state, changed := t.link.State()
		switch {
		case !state.Usable:
			return outcome{how: linkDown, err: link.ErrDown}
		case state.Up:
			return outcome{}
		}
		t.waiting.begin(waitLink)
		select {
		case <-changed:
		case <-ctx.Done():
			return outcome{how: holdEnded}
		}
	}
}

// whileUsable returns a context that also ends when the link becomes unusable. Call stop to join its goroutine.
func (t *takeover) whileUsable(ctx context.Context) (usable context.Context, stop func()) {
	usable, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		state, changed := t.link.State()
		for ; state.Usable && usable.Err() == nil; state, changed = t.link.State() {
			select {
			case <-changed:
			case <-usable.Done():
			}
		}
		cancel()
	})
	return usable, func() {
		cancel()
		watching.Wait()
	}
}

// releasedBeforeReady reports whether the previous owner has unbound the address without waiting for ready.
func (t *takeover) releasedBeforeReady(ctx context.Context) bool {
	return t.previous.Stopped() || t.handedOver() && t.handover.AwaitReleased(ctx, t.owner.InterfaceMAC(), peer.Nonce(t.previous), 0)
}

// exchangeReady sends ready and reports whether the owner has answered with released.
func (t *takeover) exchangeReady(ctx context.Context) bool {
	owner, nonce := t.owner.InterfaceMAC(), peer.Nonce(t.previous)
	t.waiting.begin(waitReleased)
	for range readyTries {
		t.segment.sendReady(ctx, owner, nonce)
		if t.handover.AwaitReleased(ctx, owner, nonce, releasedTimeout) {
			t.handovers.from(t.previous.From).released.made()
			return true
		}
		if ctx.Err() != nil {
			return false
		}
	}
	t.log.Warn("no release from the previous owner, probing", "from", t.previous.From)
	return false
}

// awaitTTL waits for the previous owners' TTLs, because probes do not cross a network partition. A released frame
// ends the wait for its sender. It returns the owners whose kernels may still have the address.
func (t *takeover) awaitTTL(ctx context.Context, before []leasestate.Before, began time.Time) []leasestate.Before {
	left := func() time.Duration { return t.ttlOf(before) - time.Since(began) }
	if left() > 0 {
		t.waiting.begin(waitTTL)
		t.log.Info("waiting for the previous owner's TTL", "for", left().Round(time.Millisecond).String())
	}
	if t.awaitsReleased(before) && t.handover.AwaitReleased(ctx, t.owner.InterfaceMAC(), peer.Nonce(t.previous), left()) {
		t.log.Info("the previous owner has released the address", "from", t.previous.From)
		before = t.others()
	}
	if len(before) > 0 {
		clock.Sleep(ctx, left())
	}
	return before
}

// ttlOf returns how long any of the previous owners may keep answering.
func (t *takeover) ttlOf(before []leasestate.Before) (longest time.Duration) {
	for _, b := range before {
		longest = max(longest, b.OwnerTTL(max(unknownTTL, t.sessionTTL)))
	}
	return longest
}

// awaitMiss is [victim.stillDead], but waits for the next miss if the latest one is old: Consul or this process was
// slow. One miss serves all addresses of the host, and a proof only one.
func (t *takeover) awaitMiss(ctx context.Context) bool {
	t.waiting.begin(waitMiss)
	n, timeout := t.victim, missTimeout
	if t.MaxARPRate > 0 {
		timeout = cappedMissTimeout
	}
	ahead := t.awaitingMiss.Add(1) - 1
	defer t.awaitingMiss.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Duration(ahead)*proofCost)
	defer cancel()
	for ctx.Err() == nil && n.unheard(t.link.Wire) {
		_, missed := n.dead.Silent.Get()
		if n.stillDead(t.link.Wire) {
			return true
		}
		n.dead.RequestMiss()
		select {
		case <-missed:
		case <-ctx.Done():
		}
	}
	return false
}
