package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// tryAcquire acquires the lock for m by a write, provided that the key is still l. An unconditional write could miss
// the whole hold of another member, and its record.
//
// With thousands of locks, the write may be queued for seconds. It is dropped if the key changes meanwhile, because a
// refused write costs Consul as much as a committed one.
func (w *waiter) tryAcquire(ctx context.Context, s *session, l kv.Lock, m *maintainer) (*maintainer, time.Duration) {
	p := w.process
	began := p.now()
	// The function unchanged, below, computes from queued when the write is sent. It runs under a mutex, where only Go's clock
	// may be read, and not the Process's clock.
	queued := time.Now()
	sent := began
	changed := false
	unchanged := func() bool {
		v, _ := p.latest.Get()
		sent = began + time.Since(queued)
		changed = v.Locks[w.lock.Name].Index != l.Index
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
		// If the write has acquired the lock all the same, the end of the session releases the lock.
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

// readBack finds out what became of an unanswered write, which was sent at the time wrote. It returns m if a consistent read
// shows that the write has acquired the lock, and otherwise nil.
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

// vacantAfter is how long after a release another machine may have been given the address, so that the next owner probes
// first. Clock skew between the hosts can only add or omit that probe.
const vacantAfter = 5 * time.Second

// newHold returns the maintainer of a hold that has not begun yet, with the hold's first record, which follows previous. It
// writes nothing.
func (w *waiter) newHold(v observed, s *session, previous kv.Record, terms *Terms) *maintainer {
	p := w.process
	record := previous.Next(kv.Record{
		State: kv.RecordHeld, Node: p.Node(), Owner: terms.Owner, Since: wallClock(),
		Session: s.id, TTL: p.cfg.SessionTTL.String(), Version: p.cfg.Version, Keep: terms.keepValue(""), Moved: previous.MovedFrom("", 0),
	}, previous.PreviousOwners())
	record.Contested = w.contested
	record.Unheard = v.StillUnheard(previous.Unheard)
	record.Unbound = w.lock.Unbound
	record.Service = w.lock.Service
	record.Attaching = terms.Attaching
	vacant := previous.Stopped() && previous.At != nil && time.Since(*previous.At) > vacantAfter
	if previous.State == kv.RecordContested && previous.Contested.Backoff() > 0 && w.lock.AsksStrangers {
		vacant = true // the stranger may just have passed the address to another machine
	}
	if vacant && len(record.Before) == 0 {
		// Name an unknown previous owner. The takeover has to probe, and readers of the record must not count the address as
		// served before that.
		record.Before = []kv.Before{{}}
	}
	hold := &Hold{
		acquired:  Acquisition{Previous: previous, Before: previous.MayAnswer(), Contested: w.contested, Vacant: vacant},
		contender: w.Contender, process: p, session: s, bound: make(chan struct{}), silent: silentOwners{process: p, began: v.Index},
	}
	key := ownedKey{process: p, session: s, name: w.lock.Name, log: w.log, known: &hold.known, terms: &w.terms, written: writeID{history: v.History}, seen: v.sent}
	return &maintainer{hold: hold, lock: &w.lock, key: key, records: records{hold: hold, current: record}}
}

// holdAdopted returns the maintainer of an adopted hold if the previous process held the lock, and otherwise nil. It ignores
// eligibility, which only decides who may acquire a lock.
func (w *waiter) holdAdopted(terms *Terms) *maintainer {
	from, ok := w.process.contenders.adoptedLock(w.lock.Name)
	if !ok {
		return nil
	}
	l := from.keys.Locks[w.lock.Name]
	w.remember(l)
	m := w.newHold(from.keys, from.session, unlessRestored(from.keys.State, l.Record, l.Index), terms)
	m.key.written.index = l.Index
	m.hold.acquired.Inherited = true
	m.hold.acquired.Busy = from.keys.Busy(w.lock.Name, w.process.Node())
	m.hold.known.Set(from.keys.proved)
	if continues(l, &w.lock) {
		m.hold.acquired.Continued = true
		m.hold.silent.began = l.Index
		m.records.current = l.Record
		m.records.committed = true
		m.records.current.Version = w.process.cfg.Version
	}
	return m
}

// continues reports whether the previous process had finished its takeover of the lock l, with the settings that apply now.
func continues(l kv.Lock, want *Lock) bool {
	r := l.Record
	return r.State == kv.RecordHeld && r.Session == l.Session && r.At == nil && len(r.Before) == 0 &&
		r.Unbound == want.Unbound && r.Service == want.Service
}

// underOurSession handles a key l that has our session already. A lock that was transferred to us is held at once, and its record
// is written while the caller waits for the previous owner to unbind the address. Otherwise the key got our session from a write
// whose answer was lost, or from another program, and the lock is acquired again by a write of our own.
func (w *waiter) underOurSession(ctx context.Context, v observed, s *session, l kv.Lock, terms *Terms, ineligible error) (*maintainer, time.Duration) {
	returned := l.Record.Hops > 0 && l.Record.At != nil // a successor could not take the lock, and has sent it back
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

// forwardTo returns the record with which to forward a lock, and the session that gets the lock, which is empty if the lock is
// released. The owner still waits for a ready frame with its nonce, so a third member gets the same nonce. A return to the owner
// needs no frames.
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
	r.Node = to.Node
	r.Session = to.Session
	r.Hops++
	return r, to.Session
}

var errKept = cause.Kept.Wrap(cause.Outage.Errorf("kept through an outage of Consul"))

// resumes reports whether the lock l is free while this process serves its address. This process then acquires the lock
// regardless of ranking, pins and drains. Any other host would interrupt the traffic, whereas this host can hand the address
// over afterwards.
func (w *waiter) resumes(l kv.Lock, terms *Terms) bool {
	return l.Session == "" && terms.ineligible() == nil && (terms.Serving || l.AllowsKeeping(w.process.Node(), terms.Keeping))
}

// resume acquires the lock of a kept address.
func (w *waiter) resume(ctx context.Context, v observed, s *session, l kv.Lock, terms *Terms) (*maintainer, time.Duration) {
	previous := w.assumedRecord(v.State, l)
	if terms.Keeping != "" && previous.Keep == terms.Keeping {
		previous.At = wallClock()
		previous.Explain(errKept)
	}
	return w.tryAcquire(ctx, s, l, w.newHold(v, s, previous, terms))
}

const (
	// stealRetry is the pause after an attempt to steal a lock that fails at once. If Consul's leader has died, all attempts fail
	// so until the other servers notice. The pause has no jitter, so that the locks of one process are retried in few
	// transactions.
	stealRetry = 100 * time.Millisecond
	// stealHoldOff is how long a stolen lock is not stolen again. The new owner has to bind the address and to be heard,
	// and a host that hears nobody must not steal from one host after the other.
	stealHoldOff = 5 * time.Second
)

// stealAttempt describes the attempts to steal a lock at one index. All are conditional on that index, so at most one is
// committed, however late Consul gets it.
type stealAttempt struct {
	at       writeID       // the key's index, on which all attempts are conditional
	previous kv.Record     // the victim's record, as the next owner has to read it
	found    time.Duration // when the holder's host was first known to be dead
	sent     time.Duration // when the first attempt was sent
	again    time.Duration // the earliest time for the next attempt
}

// considerSteal steals the lock l from another session if that session's host is dead. This process must be the best placed of
// the live members, or step in because the best placed member may be unable to steal.
func (w *waiter) considerSteal(ctx context.Context, v observed, s *session, l kv.Lock, terms *Terms) (*maintainer, time.Duration) {
	now := w.process.now()
	holdOff := w.stolen.see(l.Record, now)
	if terms.Dead == "" || terms.Dead != l.Session || l.Record.Session != l.Session {
		return nil, idleRecheck
	}
	if at := (writeID{v.History, l.Index}); w.attempt.at != at {
		w.attempt = stealAttempt{at: at, previous: l.Record.Orphaned(), found: now}
	}
	if !w.best(v.State, s, l) && !w.stepsIn(v.State, terms, now) {
		return nil, positionDelay // poll: moves of other locks change the ranking without waking us
	}
	if wait := max(holdOff, w.attempt.again-now); wait > 0 {
		return nil, wait
	}
	return w.steal(ctx, v, s, l, terms)
}

// best reports whether this process is the best placed candidate among those whose hosts are not known to be dead.
func (w *waiter) best(v *kv.State, s *session, l kv.Lock) bool {
	dead := func(session string) bool { return session != s.id && w.process.contenders.isDead(session) }
	to, ok := v.Survivor(w.lock.Name, l.Record.Node, dead)
	return ok && to.Session == s.id
}

// stepsIn reports whether this process may steal a dead holder's lock out of turn. The members ahead of it in line may be dead too,
// or may never have heard the holder, and then none of them would steal the lock ([Situation].Overtaken). In case one of them can,
// this process first waits positionDelay from the moment at which it found the holder dead.
func (w *waiter) stepsIn(v *kv.State, terms *Terms, now time.Duration) bool {
	if !terms.Overtaken || now-w.attempt.found < w.perPosition(positionDelay) {
		return false
	}
	_, candidate := w.process.InLine(v, w.lock.Name)
	return candidate
}

// steal moves the lock from a dead host's session to ours. It sets no timeout, because the Client does so when it sends the
// request, and the time in the Client's queue must not count.
func (w *waiter) steal(ctx context.Context, v observed, s *session, l kv.Lock, terms *Terms) (*maintainer, time.Duration) {
	p := w.process
	m := w.newHold(v, s, w.attempt.previous, terms)
	m.records.stolenFrom(l.Record.Node)
	m.records.current.Unheard = v.Unheard(l.Record.Node)
	sent := p.now()
	if w.attempt.sent == 0 {
		w.attempt.sent = sent
	}
	index, err := p.consul.Take(ctx, func() bool { return w.stillDead(l.Session) }, p.moveLock(w.lock.Name, l.Index, l.Session, s.id, m.records.current)...)
	answered := p.now()
	p.contact.noteWrite(ctx, err, sent, answered)
	switch {
	case err == nil:
		w.failures.Record(nil)
		w.log.Warn("lock taken from a host that does not answer", "node", m.hold.acquired.TookFrom, "commit", (answered - sent).String())
		m.hold.acquired.Answered = true
		p.outrankVictim(terms.Group)
		return m.acquired(index, sent, answered-sent), retryNow
	case ctx.Err() != nil:
		return nil, idleRecheck
	case errors.Is(err, consul.ErrConflict):
		// A permission is missing, or the key has changed. The watch may show that late, if it hangs on a dead leader.
		w.log.Debug("lock not taken", "error", err)
		p.reread.Set()
	case !errors.Is(err, consul.ErrUnsent):
		w.failures.Record(err)
		if answered-sent >= stealRetry {
			return nil, retryNow
		}
	}
	w.attempt.again = answered + stealRetry
	return nil, stealRetry
}

// stillDead reports whether the caller still says that the host of this session is dead. A queued steal is dropped if it does
// not.
func (w *waiter) stillDead(session string) bool {
	terms, _ := w.terms.Get()
	return terms.Dead == session
}

// stoleUnanswered reports whether the key l has our session because of an attempt to steal it whose answer was lost.
func (w *waiter) stoleUnanswered(v observed, s *session, l kv.Lock) bool {
	a := w.attempt
	return a.sent != 0 && a.at.history == v.History && l.Index > a.at.index &&
		l.Record.TookFrom != "" && l.Record.Session == s.id
}

// holdStolen begins the hold after a steal whose answer was lost. It needs no further write: no other member can have had the
// lock since, and our late attempts are conditional on the old index, so they fail.
func (w *waiter) holdStolen(v observed, s *session, l kv.Lock, terms *Terms) *maintainer {
	a := w.attempt
	m := w.newHold(v, s, a.previous, terms)
	m.records.current = l.Record
	m.records.committed = true
	m.key.written.index = l.Index
	m.hold.acquired.TookFrom = l.Record.TookFrom
	m.hold.acquired.Committed = w.process.now() - a.sent
	m.hold.known.Set(v.known)
	w.process.outrankVictim(terms.Group)
	w.log.Warn("lock taken from a host that does not answer, confirmed late", "node", m.hold.acquired.TookFrom)
	return m
}

// stealSighting is when this process first saw that the current holder has stolen the lock.
type stealSighting struct {
	session string        // the holder's session, or empty if the holder has not stolen the lock
	since   time.Time     // from the record; tells two steals by one session apart
	at      time.Duration // on the Process's clock
}

// see records r at the time now, and returns how much longer the lock must not be stolen.
func (s *stealSighting) see(r kv.Record, now time.Duration) time.Duration {
	if r.TookFrom == "" {
		*s = stealSighting{}
		return 0
	}
	var since time.Time
	if r.Since != nil {
		since = *r.Since
	}
	if s.session != r.Session || !s.since.Equal(since) {
		*s = stealSighting{r.Session, since, now}
	}
	return s.at + stealHoldOff - now
}
