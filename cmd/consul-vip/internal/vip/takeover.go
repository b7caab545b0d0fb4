package vip

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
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

// freed says since when no other kernel is known to have the address. Older claims are a previous owner's.
type freed struct {
	since time.Time
	// silent are the previous owners that never answered. One may return with the address until its lifetime ends.
	silent []announcer.Host
	// unanswered are the same owners as a record names them.
	unanswered []leasestate.Before
}

// awaitFree returns when no previous owner's kernel has the address any more. It does the waiting;
// [tenure.remaining] and [decide] make the decisions.
func (v *VIP) awaitFree(ctx context.Context, t *tenure, handover link.Handover) (f freed, o outcome) {
	began := time.Now()
	f.since = began
	if o := v.awaitLink(ctx); o.done() {
		return f, o
	}
	usable, stop := v.whileUsable(ctx)
	defer stop()
	release := notReleased
	switch {
	case len(t.previous.Silent) > 0 && t.releasedBeforeReady(usable, handover):
		release = releasedEarly
	case t.handedOver() && v.exchangeReady(usable, t, handover):
		f.since, release = time.Now(), releasedOnReady
	}
	before, silent := t.remaining(release)
	if v.Config().Takeover == config.TakeoverStrict && len(before) > 0 {
		before = v.awaitTTL(usable, t, before, t.ttlBegan(began), handover)
		f.since = time.Now()
	}
	switch before, needed := decide(before, t.vacant, t.stranger != nil, t.victim != nil); {
	case needed == needNothing:
		t.victim.distrust() // or bind would ask for a miss, again and again
	case needed == needMiss && v.awaitMiss(usable, t.victim):
		f.silent, f.unanswered = []announcer.Host{t.victim.host}, before
	default:
		t.victim.distrust()
		f, o = v.prove(usable, t, before, handover)
	}
	f.silent, f.unanswered = append(f.silent, v.ownersBefore(silent)...), slices.Concat(f.unanswered, silent)
	switch {
	case ctx.Err() != nil:
		o = outcome{how: holdEnded}
	case usable.Err() != nil:
		o = outcome{how: linkDown, err: link.ErrDown}
	}
	return f, o
}

// releaseKind is how the owner that transferred the lock has released the address.
type releaseKind int

const (
	notReleased     releaseKind = iota // or there is no such owner
	releasedOnReady                    // in answer to ready
	releasedEarly                      // before ready, so nobody has announced the address since
)

// remaining returns the previous owners that must be ruled out before the bind, and the silent ones, which need not.
func (t *tenure) remaining(r releaseKind) (before, silent []leasestate.Before) {
	switch r {
	case releasedEarly: // a silent owner may be back, and be the only one
		before = t.others()
		for _, b := range t.previous.Silent {
			if b.Lapsed {
				silent = append(silent, b)
			} else {
				before = append(before, b)
			}
		}
		return before, silent
	case releasedOnReady:
		return t.others(), t.previous.Silent
	}
	return t.before, t.previous.Silent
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
func (v *VIP) awaitLink(ctx context.Context) outcome {
	for {
		state, changed := v.link.State()
		switch {
		case !state.Usable:
			return outcome{how: linkDown, err: link.ErrDown}
		case state.Up:
			return outcome{}
		}
		v.waiting.begin(waitLink)
		select {
		case <-changed:
		case <-ctx.Done():
			return outcome{how: holdEnded}
		}
	}
}

// whileUsable returns a context that also ends when the link becomes unusable. Call stop to join its goroutine.
func (v *VIP) whileUsable(ctx context.Context) (usable context.Context, stop func()) {
	usable, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		state, changed := v.link.State()
		for ; state.Usable && usable.Err() == nil; state, changed = v.link.State() {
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
func (t *tenure) releasedBeforeReady(ctx context.Context, handover link.Handover) bool {
	return t.previous.Stopped() || t.handedOver() && handover.AwaitReleased(ctx, t.owner.InterfaceMAC(), peer.Nonce(t.previous), 0)
}

// exchangeReady sends ready and reports whether the owner has answered with released.
func (v *VIP) exchangeReady(ctx context.Context, t *tenure, handover link.Handover) bool {
	owner, nonce := t.owner.InterfaceMAC(), peer.Nonce(t.previous)
	v.waiting.begin(waitReleased)
	for range readyTries {
		v.sendReady(ctx, owner, nonce)
		if handover.AwaitReleased(ctx, owner, nonce, releasedTimeout) {
			v.handovers.from(t.previous.From).released.made()
			return true
		}
		if ctx.Err() != nil {
			return false
		}
	}
	v.log.Warn("no release from the previous owner, probing", "from", t.previous.From)
	return false
}

func (v *VIP) sendReady(ctx context.Context, owner net.HardwareAddr, n announcer.Nonce) {
	if err := v.link.Wire.SendReady(ctx, v.Config().Addr(), owner, n); err != nil && ctx.Err() == nil {
		v.log.Warn("could not send ready", "error", err)
	}
}

// awaitTTL waits for the previous owners' TTLs, because probes do not cross a network partition. A released frame
// ends the wait for its sender. It returns the owners whose kernels may still have the address.
func (v *VIP) awaitTTL(ctx context.Context, t *tenure, before []leasestate.Before, began time.Time, handover link.Handover) []leasestate.Before {
	left := func() time.Duration { return v.ttlOf(before) - time.Since(began) }
	if left() > 0 {
		v.waiting.begin(waitTTL)
		v.log.Info("waiting for the previous owner's TTL", "for", left().Round(time.Millisecond).String())
	}
	if t.awaitsReleased(before) && handover.AwaitReleased(ctx, t.owner.InterfaceMAC(), peer.Nonce(t.previous), left()) {
		v.log.Info("the previous owner has released the address", "from", t.previous.From)
		before = t.others()
	}
	if len(before) > 0 {
		clock.Sleep(ctx, left())
	}
	return before
}

// ttlOf returns how long any of the previous owners may keep answering.
func (v *VIP) ttlOf(before []leasestate.Before) (longest time.Duration) {
	for _, b := range before {
		longest = max(longest, b.OwnerTTL(max(unknownTTL, v.sessionTTL)))
	}
	return longest
}
