package lease

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/failurelog"
	"github.com/consul-vip/consul-vip/internal/stack"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// A member waits positionDelay for each member that is better placed before it
// contends, so that the best placed one gets the lock: several times the duration
// of a commit on a busy cluster. It costs time only where the better ones are
// members, but dead. At a fresh start, when everything is contended for at once, an
// even spread is worth more than speed, and the wait is freshDelay.
//
// Both are longer by lockDelay for each lock that this process contends for: as many may be
// free at once, and a thousand take a second where three hosts and Consul share two cores.
const (
	positionDelay = 100 * time.Millisecond
	freshDelay    = 300 * time.Millisecond
	lockDelay     = time.Millisecond
)

// looksPerDelay is how often in one such wait a member looks whether its position has changed, at most.
const looksPerDelay = 12

// acquire waits until this process has the lock. It returns false when ctx has
// ended.
func (c *Contender) acquire(ctx context.Context) (*Held, bool) {
	w := &waiting{Contender: c, failures: failurelog.New(c.log, "acquiring the lock")}
	defer c.waitReason.Store("")
	turn := time.NewTimer(0)
	defer turn.Stop()
	for ctx.Err() == nil {
		var h *Held
		var wait time.Duration
		stack.Borrow(func() { h, wait = w.look(ctx) })
		if h != nil {
			return h, true
		}
		if wait == 0 {
			continue // it has tried
		}
		turn.Reset(wait)
		select {
		case <-w.seen:
		case <-c.news:
		case <-w.replaced:
		case <-w.altered:
		case <-turn.C:
		case <-ctx.Done():
		}
	}
	return nil, false
}

// waiting is one wait for one lock. It belongs to one goroutine.
type waiting struct {
	*Contender
	failures *failurelog.Log
	pause    consul.Backoff // between tries for the free lock

	// The changes since the last look: another State, if news does not tell, another session,
	// another way to contend.
	seen, replaced, altered <-chan struct{}

	holder     string        // the session last seen on the key
	ineligible string        // the reason last logged for not contending
	known      bool          // the lock was seen held, so this is no fresh start
	free       bool          // whether the key is free
	index      uint64        // of the free key
	from       time.Duration // when it was first seen free, or when to try again

	keeperAsked time.Duration // when the keeper of the free key last answered for the address; 0: never
	keeperGone  time.Duration // when it did not; 0: never

	attempt attempt // to take the lock from a dead host

	contested *state.Contested // what the State that is considered says of a stranger
}

// forever is how long to wait for a change. Nothing depends on the look after it.
const forever = time.Minute

// look considers the lock, as everything is now, once the latest State shows our last write.
func (w *waiting) look(ctx context.Context) (*Held, time.Duration) {
	v, seen := w.keeper.latest.Get()
	s, replaced := w.keeper.session.Get()
	lock, altered := w.wanted.Get()
	w.seen, w.replaced, w.altered = seen, replaced, altered
	if v.State == nil || s == nil || s.ctx.Err() != nil || !w.written.shownBy(v.State) {
		return nil, forever
	}
	shows, mustAsk := w.keeper.contenders.shows(v, w.name)
	if mustAsk {
		w.keeper.reread.Set()
	}
	if mustAsk || !shows {
		return nil, forever
	}
	w.seen = nil
	h, wait := w.consider(ctx, v, s, lock)
	if h != nil && s.ctx.Err() != nil {
		return nil, 0 // the session has ended meanwhile, which is no loss yet
	}
	return h, wait
}

// consider takes the lock if it is this process's turn, as v shows it. Otherwise it
// returns how long to wait for anything else than a change; 0 if it has tried and the
// State is to be looked at again.
func (w *waiting) consider(ctx context.Context, v observed, s *session, lock *Lock) (*Held, time.Duration) {
	l := v.Locks[w.name] // in a filtered list it may be missing; then the write is refused
	ineligible := w.ineligibleFor(v.State, lock)
	if l.Session != "" && l.Session != s.id {
		w.pause.Reset()
		if l.Record.Session == l.Session && w.heldOffUntil() != 0 {
			w.holdOff(0) // another member has taken it: this one may be its successor
		}
	}
	heldOff := w.holdOffLeft()
	w.logHolder(l)
	if lock.ineligible() == nil { // else the caller knows, and perhaps for many locks at once
		w.logIneligible(ineligible, heldOff)
	}
	w.contested = w.stranger.see(l.Record.Contested, w.keeper.now())
	w.remember(l)
	if l.Session != "" || ineligible != nil || heldOff > 0 {
		w.free, w.known = false, true
		w.waitReason.Store("")
	}
	switch {
	case l.Session == s.id:
		l.Record = asOfNow(v.State, w.last, l.Index)
		return w.underOurSession(ctx, v, s, l, lock, ineligible)
	case w.resumes(l, lock):
		return w.resume(ctx, v, s, l, lock)
	case heldOff > 0: // also without being eligible: its end makes this process a member again
		return nil, heldOff
	case ineligible != nil:
		return nil, forever
	case l.Session != "":
		return w.fromOther(ctx, v, s, l, lock)
	}
	w.noteFree(v.State, l)
	if wait := w.awaitKeeper(ctx, v.State, s, l.Record, lock); wait > 0 {
		return nil, wait
	}
	if wait := w.turn(v.State, s, l); wait > 0 {
		return nil, wait
	}
	w.waitReason.Store("")
	return w.take(ctx, s, l, w.held(v, s, w.orphaned(v.State, l), lock))
}

// ineligibleFor is why this process must not take the lock now, or nil if it may.
func (w *waiting) ineligibleFor(s *state.State, lock *Lock) error {
	if err := lock.ineligible(); err != nil {
		return err
	}
	return s.Ineligible(w.name, w.keeper.Node())
}

// noteFree starts the wait for the free lock l, unless it has begun.
func (w *waiting) noteFree(v *state.State, l state.Lock) {
	if w.free && w.index == l.Index {
		return
	}
	w.free, w.index, w.from, w.keeperAsked, w.keeperGone = true, l.Index, w.keeper.now(), 0, 0
	w.waitReason.Store("")
	if backoff := w.backoff(v, l); backoff > 0 {
		w.log.Warn("leaving a contested address alone", "mac", l.Record.Contested.MAC, "tries", l.Record.Contested.Tries, "for", backoff.String())
		w.waitReason.Store(fmt.Sprintf("%s has claimed the address, so it is left alone for %s", l.Record.Contested.MAC, backoff))
	}
}

// turn is how long to wait before taking the free lock l: better placed members go
// first, and a contested address is left alone for a while. The wait counts from when
// the lock was first seen free, however often the State changes meanwhile; but the
// position may change with it.
func (w *waiting) turn(v *state.State, s *session, l state.Lock) time.Duration {
	now := w.keeper.now()
	from, delay := max(w.from+w.backoff(v, l), w.leftToKeeper(s, l.Record)), positionDelay
	if !w.known {
		from, delay = max(from, s.settled()), freshDelay
	}
	delay = w.perPosition(delay)
	wait := from + time.Duration(v.Position(w.name, w.keeper.Node()))*delay - now
	// The position changes with other locks, which wakes nobody. Thousands of locks look less often.
	return min(wait, max(from-now, 0)+max(positionDelay, delay/looksPerDelay))
}

// perPosition is how long to wait for each better placed member, if one lock takes delay.
func (w *waiting) perPosition(delay time.Duration) time.Duration {
	return delay + time.Duration(w.keeper.contenders.count())*lockDelay
}

// remember notes the record of l, for the case that its key is deleted or overwritten.
func (w *waiting) remember(l state.Lock) {
	switch {
	case l.Record.State != state.RecordUnknown:
		w.last = l.Record
	case l.Index != 0:
		w.last = w.last.Outdated()
	}
}

// orphaned is what the free lock l means for the next owner. If its key was deleted, every other
// member may have had the lock since the last record that this process has seen.
func (w *waiting) orphaned(v *state.State, l state.Lock) state.Record {
	if l.Index != 0 || w.last.State == state.RecordUnknown {
		return asOfNow(v, w.last.Orphaned(), l.Index)
	}
	return w.last.Deleted(slices.DeleteFunc(slices.Sorted(maps.Keys(v.Members)), func(node string) bool { return node == w.keeper.Node() }))
}

// backoff is how long to leave a contested address alone. A later pin to this node
// is an operator's decision to try at once.
func (w *waiting) backoff(v *state.State, l state.Lock) time.Duration {
	pin := v.Pins[w.name]
	if l.Record.State != state.RecordContested || (pin.Node == w.keeper.Node() && pin.Index > l.Index) {
		return 0
	}
	return l.Record.Contested.Backoff()
}

// logIneligible logs a reason for not contending once.
func (w *waiting) logIneligible(reason error, heldOff time.Duration) {
	text := ""
	switch {
	case reason != nil:
		text = reason.Error()
	case heldOff > 0:
		text = state.ErrRequested.Error()
	}
	switch {
	case text == w.ineligible:
		return
	case text == "":
		w.log.Info("eligible again")
	default:
		w.log.Warn("not eligible", "reason", text)
	}
	w.ineligible = text
}

// logHolder logs each holder of the lock once.
func (w *waiting) logHolder(l state.Lock) {
	if l.Session == w.holder {
		return
	}
	w.holder = l.Session
	switch {
	case l.Session == "":
	case l.Record.Session == l.Session:
		w.log.Info("another node holds the lock", "node", l.Record.Node)
	default:
		w.log.Info("another program holds the lock", "session", l.Session)
	}
}

// underOurSession takes a lock that v shows as l under our session. A lock that was
// transferred to us is ours at once, and its record is written while the previous
// owner is awaited. Any other is the trace of a write whose answer was lost, or of
// another program: it is taken by a write of our own.
func (w *waiting) underOurSession(ctx context.Context, v observed, s *session, l state.Lock, lock *Lock, ineligible error) (*Held, time.Duration) {
	returned := l.Record.Hops > 0 && l.Record.At != nil // by a member that could not take it
	switch {
	case ineligible == nil && w.isTaken(v, s, l):
		return w.foundTaken(v, s, l, lock), 0
	case !l.Record.TransferredTo(w.keeper.Node()) && ineligible == nil:
		// Our own record may be the trace of an earlier try of ours. It may also come from
		// a restored snapshot, and others may have had the lock meanwhile: it proves nothing.
		previous := l.Record
		if previous.Session == s.id {
			previous = previous.Outdated()
		}
		h := w.held(v, s, previous, lock)
		if l.Record.Session == s.id && l.Record.TookFrom != "" {
			h.takenFrom(l.Record.TookFrom)
		}
		h.record.Nonce = newNonce() // an equal record would not move the key's index
		return w.take(ctx, s, l, h)
	case ineligible == nil || (returned && lock.ineligible() == nil):
		h := w.held(v, s, l.Record, lock)
		h.written.index = l.Index
		h.known.Set(v.known)
		return h, 0
	}
	w.forward(ctx, v, s, l, ineligible)
	return nil, 0
}

// take acquires the lock, which was seen as l, for h by a write of our own: only if
// the key still is as it was seen. A blind acquisition could slip past the end of
// another's session, and past its record. It returns nil and the time to wait if that
// did not work.
//
// With thousands of locks, the write may wait seconds for its turn. By then another member may have
// the lock, and a write that Consul refuses costs it as much as one that it carries out.
func (w *waiting) take(ctx context.Context, s *session, l state.Lock, h *Held) (*Held, time.Duration) {
	k := w.keeper
	key := k.keys.Lock(w.name)
	began, queued := k.now(), time.Now() // the writer holds a mutex while it asks, so only Go's clock is read then
	sent, changed := began, false
	unchanged := func() bool {
		v, _ := k.latest.Get()
		sent, changed = began+time.Since(queued), v.Locks[w.name].Index != l.Index
		return !changed
	}
	index, err := k.consul.CommitIf(ctx, unchanged, consul.Unchanged(key, l.Index), consul.Acquire(key, h.record.Encode(), s.id))
	switch {
	case err == nil:
		w.failures.Record(nil)
		return h.taken(index, sent, k.now()-began), 0
	case changed:
		return nil, 0
	case ctx.Err() != nil:
		// If it was acquired all the same, the end of the session releases it.
		return nil, forever
	case errors.Is(err, consul.ErrConflict):
		// Another member was faster, which the watch is about to show, or the key is
		// under the lock-delay of a foreign session, which only time shows.
		w.log.Debug("lock not acquired", "error", err)
		again := consul.Jitter(2 * time.Second)
		w.from = k.now() + again
		return nil, again
	}
	w.failures.Record(err)
	if !errors.Is(err, consul.ErrUnsent) {
		if h := w.readBack(ctx, s, h, began); h != nil {
			return h, 0
		}
	}
	w.pause.WaitInStep(ctx)
	return nil, 0
}

// readBack finds out whether h was acquired by a write sent then, which only Consul's
// leader knows.
func (w *waiting) readBack(ctx context.Context, s *session, h *Held, wrote time.Duration) *Held {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	for {
		l, sent, err := w.keeper.readLock(ctx, w.name)
		switch {
		case err == nil && l.Session == s.id && l.Record.Same(h.record):
			return h.taken(l.Index, sent, w.keeper.now()-wrote)
		case err == nil || !w.pause.WaitInStep(ctx):
			return nil
		}
	}
}

// taken completes a lock whose record was written at index, by a write that took so
// long. The request that showed it was sent then.
func (h *Held) taken(index uint64, sent, took time.Duration) *Held {
	h.recorded, h.written.index, h.seen, h.Committed = true, index, max(h.seen, sent), took
	h.known.Set(sent)
	return h
}

// held prepares the hold of a lock with this record, as v shows it.
func (w *waiting) held(v observed, s *session, previous state.Record, lock *Lock) *Held {
	k := w.keeper
	record := previous.Next(state.Record{
		State: state.RecordHeld, Node: k.Node(), Owner: lock.Owner, Since: wallClock(),
		Session: s.id, TTL: k.cfg.SessionTTL.String(), Version: k.cfg.Version, Keep: lock.keepNonce(""), Moved: previous.MovedFrom("", 0),
	}, previous.PreviousOwners())
	record.Contested, record.Unheard, record.Unbound = w.contested, v.StillUnheard(previous.Unheard), lock.Unbound
	record.Service = lock.Service
	vacant := longVacant(previous)
	if vacant && len(record.Before) == 0 {
		record.Before = []state.Before{{}} // the takeover has to probe, so the address does not count as served yet
	}
	return &Held{
		Previous: previous, Before: previous.MayAnswer(), Contested: w.contested, Vacant: vacant,
		contender: w.Contender, keeper: k, session: s, log: w.log, record: record,
		bound: make(chan struct{}), written: mark{history: v.History}, seen: v.sent, began: v.Index,
	}
}
