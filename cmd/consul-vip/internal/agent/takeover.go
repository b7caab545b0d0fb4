package agent

import (
	"context"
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
	// readyTries is how often the successor sends ready before it probes: a frame may
	// get lost.
	readyTries = 3
	// releasedTimeout is how long released may take: the owner to send it, and the
	// successor to receive it after each ready.
	releasedTimeout = 50 * time.Millisecond

	// unknownTTL is how long a previous owner may keep answering, at least, if its
	// record does not tell its session TTL.
	unknownTTL = 30 * time.Second
)

// freed says since when no other kernel has the address, as far as could be found out.
// Claims from before come from a previous owner.
type freed struct {
	since time.Time
	// silent are the hosts of previous owners that were only silent. If one is not dead,
	// it may have the address still, when it is back, until its lifetime ends.
	silent []announcer.Host
	// unanswered are the same owners as a record names them.
	unanswered []leasestate.Before
}

// awaitFree returns when no previous owner's kernel has the address any more. It knows
// that from the record, which was written after the address had left the kernel; from
// the owner's released frame in a handover; from the host check, if this lock was taken
// from a dead host; or from a proof on the wire.
func (v *vip) awaitFree(ctx context.Context, t *tenure, handover link.Handover) (f freed, o outcome) {
	began := time.Now()
	f.since = began
	if o := v.awaitLink(ctx); o.how != goesOn {
		return f, o
	}
	usable, stop := v.whileUsable(ctx)
	defer stop()
	before, inherited := t.before, t.previous.Silent
	switch {
	case len(inherited) > 0 && t.releasedUnasked(usable, handover):
		// Nobody has announced the address since: a silent owner may be back, and be its only one.
		before, inherited = append(t.others(), inherited...), nil
	case t.handedOver() && v.exchangeReady(usable, t, handover):
		f.since, before = time.Now(), t.others()
	}
	if v.cfg().Takeover == config.TakeoverStrict && len(before) > 0 {
		before = v.awaitTTL(usable, t, before, t.ttlBegan(began), handover)
		f.since = time.Now()
	}
	if somebody := (leasestate.Before{}); t.vacant && !slices.Contains(before, somebody) {
		before = append(slices.Clip(before), somebody) // not a member, so it has no TTL to wait for
	}
	switch {
	case len(before) == 0 && t.stranger == nil:
	case v.awaitMiss(usable, t.victim):
		f.silent, f.unanswered = []announcer.Host{t.victim.host}, before
	default:
		t.victim.doubt()
		f, o = v.prove(usable, t, before, handover)
	}
	f.silent, f.unanswered = append(f.silent, v.ownersBefore(inherited)...), slices.Concat(f.unanswered, inherited)
	switch {
	case ctx.Err() != nil:
		o = outcome{how: holdEnded}
	case usable.Err() != nil:
		o = outcome{how: linkDown, err: link.ErrDown}
	}
	return f, o
}

// awaitLink waits until the link is up, for no longer than carrierDebounce.
func (v *vip) awaitLink(ctx context.Context) outcome {
	for {
		state, changed := v.link.State()
		switch {
		case !state.Usable:
			return outcome{how: linkDown, err: link.ErrDown}
		case state.Up:
			return outcome{}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return outcome{how: holdEnded}
		}
	}
}

// whileUsable returns a context that also ends when the link has been down for too
// long. stop must be called; it ends the goroutine that waits for that.
func (v *vip) whileUsable(ctx context.Context) (usable context.Context, stop func()) {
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

// handedOver reports whether the previous owner has transferred the lock and may
// serve until it sends released.
func (t *tenure) handedOver() bool {
	return t.previous.State == leasestate.RecordHandover && t.previous.At == nil && len(t.before) > 0
}

// awaitsReleased reports whether the owner that hands over is among those that may have the address.
func (t *tenure) awaitsReleased(before []leasestate.Before) bool {
	return t.handedOver() && slices.ContainsFunc(before, func(b leasestate.Before) bool { return b.Node == t.previous.From })
}

// others returns whose kernels may have the address after released.
func (t *tenure) others() []leasestate.Before {
	return slices.DeleteFunc(slices.Clone(t.before), func(b leasestate.Before) bool { return b.Node == t.previous.From })
}

// releasedUnasked reports whether the owner that has transferred the lock has unbound the address
// without waiting for ready.
func (t *tenure) releasedUnasked(ctx context.Context, handover link.Handover) bool {
	return t.previous.Stopped() || t.handedOver() && handover.AwaitReleased(ctx, peer.DecodeOwner(t.previous.Owner).InterfaceMAC(), peer.Nonce(t.previous), 0)
}

// exchangeReady sends ready and reports whether the owner has answered with
// released.
func (v *vip) exchangeReady(ctx context.Context, t *tenure, handover link.Handover) bool {
	owner, nonce := peer.DecodeOwner(t.previous.Owner).InterfaceMAC(), peer.Nonce(t.previous)
	for range readyTries {
		if err := v.link.Wire.SendReady(ctx, v.cfg().Addr(), owner, nonce); err != nil && ctx.Err() == nil {
			v.log.Warn("could not send ready", "error", err)
		}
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

// ttlBegan is when the TTLs of those before began, as this host knows at a time. A lock that was released has
// had no owner since then.
func (t *tenure) ttlBegan(now time.Time) time.Time {
	if at := t.previous.At; t.previous.State == leasestate.RecordReleased && at != nil && at.Before(now) {
		return *at
	}
	return now
}

// awaitTTL waits until no owner before may serve any more, in another part of a
// split network where probes do not reach it. The owner that hands over may still
// send released, which ends the wait for it. It returns whose kernels may have the
// address then.
func (v *vip) awaitTTL(ctx context.Context, t *tenure, before []leasestate.Before, began time.Time, handover link.Handover) []leasestate.Before {
	left := func() time.Duration { return v.ttlOf(before) - time.Since(began) }
	if left() > 0 {
		v.log.Info("waiting for the previous owner's TTL", "for", left().Round(time.Millisecond).String())
	}
	if t.awaitsReleased(before) && handover.AwaitReleased(ctx, peer.DecodeOwner(t.previous.Owner).InterfaceMAC(), peer.Nonce(t.previous), left()) {
		v.log.Info("the previous owner has released the address", "from", t.previous.From)
		before = t.others()
	}
	if len(before) > 0 {
		clock.Sleep(ctx, left())
	}
	return before
}

// ttlOf is how long any of these may keep answering.
func (v *vip) ttlOf(before []leasestate.Before) (longest time.Duration) {
	for _, b := range before {
		longest = max(longest, b.OwnerTTL(max(unknownTTL, v.sessionTTL)))
	}
	return longest
}
