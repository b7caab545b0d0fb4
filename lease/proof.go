package lease

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// LongestGap is the longest time between two looks at the clock of a process that
// runs normally: it looks every 250 ms. After a longer gap the process was stopped,
// starved or suspended, and its check may have run out: check_ttl is at least 2 s
// and is refreshed every third of that.
const LongestGap = 1250 * time.Millisecond

// gaps finds the times in which nobody looked at the clock, because this process did not
// run, or had no answer. Whichever goroutine looks first after a gap finds it. It is safe for
// concurrent use.
type gaps struct {
	mu   sync.Mutex    // guards all following fields
	last time.Duration // the latest look at the clock
	end  time.Duration // of the latest gap
}

// look notes the time now. It returns the end of the
// latest gap and, if this look has found it, its length.
func (g *gaps) look(now time.Duration) (end, found time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if gap := now - g.last; gap > LongestGap {
		g.end, found = now, gap
	}
	g.last = max(g.last, now)
	return g.end, found
}

// look reads the clock and returns the end of the latest gap before. The look that
// finds a gap has the watch read all locks anew.
func (k *Keeper) look() (now, gap time.Duration) {
	now = k.now() // outside the mutex: a paused process must not hold it
	gap, found := k.gaps.look(now)
	if found > 0 {
		if s, _ := k.session.Get(); s != nil {
			k.log.Warn("the process was paused, verifying the locks", "for", found.Round(time.Millisecond).String())
		}
		k.reread.Set()
	}
	return now, gap
}

// Now is the clock that hold deadlines count on, CLOCK_BOOTTIME. Unlike Go's
// monotonic clock it counts the time that the machine was suspended.
func (h *Held) Now() time.Duration { return h.keeper.now() }

// Remaining is the time until the hold deadline, which only answered renewals
// move. Zero or less means that nothing may be held any more, even if ctx has not
// ended yet.
func (h *Held) Remaining() time.Duration { return h.session.deadline() - h.keeper.now() }

// Certain reports whether this process has run without a gap of more than 1.25 s
// since the lock was last known to be ours. If not, its check may have run out, and
// another process may have the lock. The Keeper then asks Consul by itself: either
// CertainChanged fires or the hold ends.
func (h *Held) Certain() bool {
	known, _ := h.known.Get()
	_, gap := h.keeper.look()
	return known >= gap
}

// CertainChanged returns a channel that closes when the lock is known anew to be
// ours.
func (h *Held) CertainChanged() <-chan struct{} {
	_, changed := h.known.Get()
	return changed
}

// Confirm returns nil once the lock is certain and was known to be ours at the time
// since, or later. If it must ask Consul, as a rule one answer serves all locks.
// The error is the cause of ctx, or of the hold's end.
func (h *Held) Confirm(ctx context.Context, since time.Duration) error {
	h.confirmByKey(ctx, since)
	for {
		known, changed := h.known.Get()
		_, gap := h.keeper.look()
		switch {
		case h.run.Err() != nil:
			return context.Cause(h.run)
		case known >= max(gap, since):
			return nil
		}
		h.keeper.askLeader(max(gap, since))
		select {
		case <-changed:
		case <-h.run.Done():
			return context.Cause(h.run)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// ConfirmIfBlind is Confirm since the latest failure of the watch, which may have hidden the loss of
// the lock. As long as the watch works, it asks nobody.
func (h *Held) ConfirmIfBlind(ctx context.Context) error {
	return h.Confirm(ctx, time.Duration(h.keeper.blind.Load()))
}

// With manyKeys or more, a list takes so long that its proof is stale when it arrives.
const manyKeys = 2000

// confirmByKey confirms a lock that is queued in a handover without a list, if there are many keys. The checks
// of many locks share a transaction. Every doubt is left to the list: a gap, a failure, or another session.
func (h *Held) confirmByKey(ctx context.Context, since time.Duration) {
	k := h.keeper
	v, _ := k.latest.Get()
	arriving := h.Previous.State == state.RecordHandover && !h.isBound()
	if known, _ := h.known.Get(); known >= since || !arriving || v.State == nil || v.Count < manyKeys || !h.Certain() {
		return
	}
	sent := k.now()
	if _, err := k.consul.Commit(ctx, consul.HeldBy(k.keys.Lock(h.contender.name), h.session.id)); err == nil {
		h.knownAt(sent)
	}
}

// askLeader has the watch read all keys anew, unless it was told so after a time: that answer will serve.
// Else, with thousands of locks to confirm, one list of megabytes would follow the other.
func (k *Keeper) askLeader(since time.Duration) {
	if time.Duration(k.asked.Load()) <= max(since, 0) {
		k.asked.Store(int64(k.now()))
		k.reread.Set()
	}
}

// readLock returns a lock as a leader shows it that was asked from now on. The answer serves all
// that wait for one: after a transaction of many locks has failed, Consul gets one request and not
// one for each. If that has no answer for session_ttl, the watch may be blind for another reason, and the
// key is read alone. The error is the cause of ctx, or says why it could not be read.
func (k *Keeper) readLock(ctx context.Context, name string) (l state.Lock, sent time.Duration, err error) {
	since, blind := k.now(), time.NewTimer(k.cfg.SessionTTL)
	defer blind.Stop()
	for {
		v, changed := k.latest.Get()
		if v.State != nil && v.proved >= since {
			l, exists := v.Locks[name]
			if !exists && v.Filtered {
				return state.Lock{}, 0, fmt.Errorf("reading %s: %w", k.keys.Lock(name), consul.ErrFiltered)
			}
			return l, v.proved, nil
		}
		k.reread.Set()
		select {
		case <-changed:
		case <-blind.C:
			sent = k.now()
			l, err = k.consul.ReadLock(ctx, k.keys.Lock(name))
			return l, sent, err
		case <-ctx.Done():
			return state.Lock{}, 0, context.Cause(ctx)
		}
	}
}

// knownAt notes that the lock was ours at a time on the Keeper's clock.
func (h *Held) knownAt(t time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if known, _ := h.known.Get(); t > known {
		h.known.Set(t)
	}
}
