package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// newHold prepares a hold and its first record, which follows previous. It writes nothing.
func (w *waiter) newHold(v observed, s *session, previous kv.Record, terms *Terms) *maintainer {
	p := w.process
	record := previous.Next(kv.Record{
		State: kv.RecordHeld, Node: p.Node(), Owner: terms.Owner, Since: wallClock(),
		Session: s.id, TTL: p.cfg.SessionTTL.String(), Version: p.cfg.Version, Keep: terms.keepValue(""), Moved: previous.MovedFrom("", 0),
	}, previous.PreviousOwners())
	record.Contested, record.Unheard, record.Unbound = w.contested, v.StillUnheard(previous.Unheard), w.lock.Unbound
	record.Service = w.lock.Service
	record.Attaching = terms.Attaching
	vacant := previous.Stopped() && previous.At != nil && time.Since(*previous.At) > vacantAfter
	if previous.State == kv.RecordContested && previous.Contested.Backoff() > 0 && w.lock.AsksStrangers {
		vacant = true // the stranger may just have left it to another machine
	}
	if vacant && len(record.Before) == 0 {
		record.Before = []kv.Before{{}} // the takeover has to probe, so the address does not count as served yet
	}
	hold := &Hold{
		Previous: previous, Before: previous.MayAnswer(), Contested: w.contested, Vacant: vacant,
		contender: w.Contender, process: p, session: s, bound: make(chan struct{}), silent: silentOwners{process: p, began: v.Index},
	}
	key := ownedKey{process: p, session: s, name: w.lock.Name, log: w.log, known: &hold.known, terms: &w.terms, written: writeID{history: v.History}, seen: v.sent}
	return &maintainer{hold: hold, lock: &w.lock, key: key, records: records{hold: hold, current: record}}
}

// tryAcquire acquires the lock for m by a write, provided that the key is still l. An unconditional write could miss
// the whole hold of another member, and its record.
//
// With thousands of locks, the write may be queued for seconds. It is dropped if the key changes meanwhile, because a
// refused write costs Consul as much as a committed one.
func (w *waiter) tryAcquire(ctx context.Context, s *session, l kv.Lock, m *maintainer) (*maintainer, time.Duration) {
	p := w.process
	began, queued := p.now(), time.Now() // unchanged runs under a mutex, where only Go's clock may be read
	sent, changed := began, false
	unchanged := func() bool {
		v, _ := p.latest.Get()
		sent, changed = began+time.Since(queued), v.Locks[w.lock.Name].Index != l.Index
		return !changed
	}
	index, err := p.consul.CommitIf(ctx, unchanged, p.moveLock(w.lock.Name, l.Index, "", s.id, m.records.current)...)
	p.contact.noteWrite(ctx, err, began, p.now())
	switch {
	case err == nil:
		w.failures.Record(nil)
		return m.acquired(index, sent, p.now()-began), retryNow
	case changed:
		return nil, retryNow
	case ctx.Err() != nil:
		// If it was acquired all the same, the end of the session releases it.
		return nil, idleRecheck
	case errors.Is(err, consul.ErrConflict):
		// Another member was faster, which the watch is about to show. Or the key is under the lock-delay of a
		// foreign session, whose end no query reports.
		w.log.Debug("lock not acquired", "error", err)
		again := consul.Jitter(2 * time.Second)
		w.free.from = p.now() + again
		return nil, again
	}
	w.failures.Record(err)
	if !errors.Is(err, consul.ErrUnsent) {
		if m := w.readBack(ctx, s, m, began); m != nil {
			return m, retryNow
		}
	}
	w.pause.WaitInStep(ctx)
	return nil, retryNow
}

// readBack returns m if a consistent read shows that the write which was sent at the time wrote has acquired the lock.
func (w *waiter) readBack(ctx context.Context, s *session, m *maintainer, wrote time.Duration) *maintainer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	for {
		l, sent, err := w.process.readLock(ctx, w.lock.Name)
		switch {
		case err == nil && l.Session == s.id && l.Record.Same(m.records.current):
			return m.acquired(l.Index, sent, w.process.now()-wrote)
		case err == nil || !w.pause.WaitInStep(ctx):
			return nil
		}
	}
}

// underOurSession handles a key l that has our session already. A lock that was transferred to us is held at once, and
// its record is written while the previous owner is awaited. Any other comes from a write whose answer was lost, or from
// another program, and is acquired again by a write of our own.
func (w *waiter) underOurSession(ctx context.Context, v observed, s *session, l kv.Lock, terms *Terms, ineligible error) (*maintainer, time.Duration) {
	returned := l.Record.Hops > 0 && l.Record.At != nil // by a member that could not take it
	switch {
	case ineligible == nil && w.stoleUnanswered(v, s, l):
		return w.holdStolen(v, s, l, terms), retryNow
	case !l.Record.TransferredTo(w.process.Node()) && ineligible == nil:
		// Our own record proves nothing: it may come from a restored snapshot, and others may have had the lock since.
		previous := l.Record
		if previous.Session == s.id {
			previous = previous.Outdated()
		}
		m := w.newHold(v, s, previous, terms)
		if l.Record.Session == s.id && l.Record.TookFrom != "" {
			m.records.stolenFrom(l.Record.TookFrom)
		}
		m.records.current.Nonce = newNonce() // an equal record would not move the key's index
		return w.tryAcquire(ctx, s, l, m)
	case ineligible == nil || (returned && terms.ineligible() == nil):
		m := w.newHold(v, s, l.Record, terms)
		m.key.written.index = l.Index
		m.hold.known.Set(v.known)
		return m, retryNow
	}
	w.forward(ctx, v, s, l, ineligible)
	return nil, retryNow
}

// forward passes on a lock that was transferred to this process although it is ineligible: back to its owner, which
// still serves, or to another member, or to nobody. A lock is forwarded only once.
func (w *waiter) forward(ctx context.Context, v observed, s *session, l kv.Lock, why error) {
	p := w.process
	record, to := w.forwardTo(v.State, l.Record, why)
	w.log.Warn("cannot take the lock, forwarding it", "to", record.Node, "reason", why)
	index, err := p.commit(ctx, p.moveLock(w.lock.Name, l.Index, s.id, to, record)...)
	switch {
	case err == nil:
		w.failures.Record(nil)
		w.written = writeID{v.History, index}
	case ctx.Err() == nil:
		w.failures.Record(err)
		w.pause.WaitInStep(ctx)
	}
}

// forwardTo returns the record with which to forward a lock, and the session that gets it; empty: none. The owner still waits
// for a ready frame with its nonce, so a third member gets the same nonce. A return to the owner needs no frames.
func (w *waiter) forwardTo(v *kv.State, r kv.Record, why error) (record kv.Record, session string) {
	sender, alive := v.Members[r.From]
	_, contends := sender.VIPs[w.lock.Name]
	switch {
	case !r.TransferredTo(w.process.Node()) || r.Hops > 0:
		return r.Unserved(), ""
	case r.At == nil && alive && contends:
		return r.Next(kv.Record{
			State: kv.RecordHandover, From: w.process.Node(), Node: r.From, Session: sender.Session, TTL: r.TTL, Version: w.process.cfg.Version,
			Hops: r.Hops + 1, At: wallClock(), Reason: fmt.Sprintf("%s cannot take it: %s", w.process.Node(), why), Cause: r.Cause,
		}, r.PreviousOwners().Without(r.From)), sender.Session
	}
	to, ok := v.Successor(w.lock.Name, w.process.Node())
	if !ok {
		return r.Unserved(), ""
	}
	r.Node, r.Session, r.Hops = to.Node, to.Session, r.Hops+1
	return r, to.Session
}
