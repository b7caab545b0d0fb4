package lease

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/internal/lib/stack"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// maintainer does the work in Consul while a lock is held: it writes the record, notices a loss, and transfers the lock. Between
// begin and end it belongs to the goroutine of run, and otherwise to the goroutine of Acquire and Release. At most one write is
// under way, so that each write can be conditional on the one before. A write has its own goroutine, so that a hanging request
// cannot hide the loss of the lock.
type maintainer struct {
	hold    *Hold
	lock    *Lock
	key     ownedKey
	records records

	// Set by begin.
	acquireCtx     context.Context // its end asks for a stop, which transfers the lock if it can
	running        sync.WaitGroup  // lets end join the goroutine of run
	unwatchSession func() bool     // stops the context.AfterFunc that ends the hold with its session

	pending    pendingTransfer
	result     chan writeResult        // receives the result of the write under way
	writing    bool                    // a write is under way
	abort      context.CancelCauseFunc // abandons the transfer under way; nil if there is none
	mayPrune   bool                    // it is time to remove the previous owners from the record
	prepared   bool                    // Delegate.Prepare has run, and Delegate.Kept has not undone it
	passedOver string                  // the session of the last successor that did not answer
	failures   *failurelog.Log         // logs the failed writes of the record

	stopDeadline time.Time   // when the transfer of a stop must be done; zero unless the hold is stopping
	stopTimer    *time.Timer // fires at stopDeadline
	seenTimer    *time.Timer // fires when it is time to check that the watch still shows the lock
	seenDue      bool        // seenTimer has fired, and step has not made the check yet

	// These channels close when step has to run again. stateChanged is nil once the watch shows our last write, because
	// Contender.news then reports each change that concerns the lock.
	stateChanged, termsChanged <-chan struct{}
}

// acquired records that our write has acquired the lock at index. sent is when the request that proves the acquisition was sent,
// and took is the duration of the write.
func (m *maintainer) acquired(index uint64, sent, took time.Duration) *maintainer {
	m.records.committed = true
	m.key.written.index = index
	m.key.seen = max(m.key.seen, sent)
	m.hold.acquired.Committed = took
	m.hold.known.Set(sent)
	return m
}

// begin creates the context of the hold, and starts the goroutine of run, which [maintainer.end] joins. ctx is the context of Acquire.
func (m *maintainer) begin(ctx context.Context) {
	hold := m.hold
	m.acquireCtx = ctx
	hold.maintainer = m
	hold.ctx, hold.cancel = context.WithCancel(context.WithoutCancel(ctx))
	m.unwatchSession = context.AfterFunc(hold.session.ctx, func() { hold.finish(m.sessionLost()) })
	if m.records.committed {
		m.publishKeep()
	}
	m.running.Go(m.run)
}

func (m *maintainer) sessionLost() End {
	return End{Kind: SessionLost, Reason: context.Cause(m.hold.session.ctx), Outage: m.hold.process.recentOutage()}
}

// publishKeep updates [Hold.Keeps] after the current record was committed.
func (m *maintainer) publishKeep() {
	if nonce := m.records.current.Keep; nonce != m.hold.Keeps() {
		m.hold.keeps.Set(committedKeep{nonce, m.key.written})
	}
}

// run is the only writer of the key until the hold ends. It ends the hold as soon as a State shows that the key is not ours, or
// that the lock is pinned to nobody.
func (m *maintainer) run() {
	hold := m.hold
	m.result = make(chan writeResult, 1)
	m.failures = failurelog.New(m.key.log, "writing the record")
	m.pending.timer = stoppedTimer()
	m.stopTimer = stoppedTimer()
	m.seenTimer = time.NewTimer(hold.session.ttl / 2)
	defer m.close()
	stopped := m.acquireCtx.Done()
	bound := hold.bound
	var prune <-chan time.Time
	for hold.ctx.Err() == nil {
		stack.Borrow(m.step)
		hold.contender.setIdle(m.mayPrune && !m.writing && !m.prepared && hold.ctx.Err() == nil)
		select {
		case <-m.stateChanged:
		case <-hold.contender.news:
		case <-m.termsChanged:
		case <-bound:
			bound = nil
			prune = time.After(m.pruneIn())
		case <-prune:
			prune = m.silenceEnds()
			m.mayPrune = true
		case <-m.pending.timer.C:
			m.pending.due = true
		case r := <-m.result:
			m.onResult(r)
		case <-m.seenTimer.C:
			m.seenDue = true
		case <-stopped:
			stopped = nil
			m.beginStop()
		case <-m.stopTimer.C:
			// The time for the stop is over, so end the hold, unless a transfer is under way. That transfer has the same
			// deadline, and only its result tells whether it was sent to Consul.
			if m.key.transferEnd == nil {
				hold.finish(m.stopEnd())
			}
		case <-hold.ctx.Done():
		}
	}
}

// step ends the hold or starts the write that is due.
func (m *maintainer) step() {
	v, stateChanged := m.hold.process.latest.Get()
	if v.State != nil && m.key.written.shownBy(v.State) {
		stateChanged = nil
	}
	terms, termsChanged := m.hold.contender.terms.Get()
	m.stateChanged = stateChanged
	m.termsChanged = termsChanged
	history := m.key.written.history
	end, over := m.key.verify(v)
	if m.key.written.history != history && !v.Locks[m.key.name].Record.Same(m.records.current) {
		m.records.committed = false // a restored snapshot has brought an earlier record back
	}
	if m.seenDue && !over {
		var wait time.Duration
		wait, end, over = m.key.checkSeen(m.hold.Keeps() != "")
		m.seenTimer.Reset(wait)
		m.seenDue = false
	}
	if over && end.Kind == Released && m.mustPrepare(terms) {
		m.prepare(terms, end.Reason)
	} else if over {
		m.hold.finish(end)
		return
	}
	m.write(v, terms)
}

// write starts the write that is due, unless one is under way.
func (m *maintainer) write(v observed, terms *Terms) {
	hold := m.hold
	r := &m.records
	if m.writing || hold.ctx.Err() != nil {
		return
	}
	served := hold.isBound()
	if served && m.shownBy(v) && !m.stopping() {
		m.pending.update(m.nextTransfer(v, terms))
		if m.pending.due && terms.Group != "" && !hold.contender.endGroupDelay(v.State, m.pending.Transfer) {
			m.pending.due = false
			m.pending.timer.Reset(retryDelay)
		}
	}
	// If this process is about to restart, it keeps the lock, and the next process makes any transfer that is due.
	stays := hold.process.contenders.restarting.Load() && !m.prepared
	leaving := m.stopping() || (served && m.pending.due && !stays)
	if !leaving {
		m.undoPrepare()
	}
	switch standIn, ok := m.standIn(v, terms); {
	case ok:
		hold.finish(deferTransfer(r.handover(standIn, kv.ErrServed), kv.ErrServed))
	case leaving && m.mustPrepare(terms):
		m.prepare(terms, m.leavingReason())
	case m.stopping():
		m.transferAtStop(v)
	case leaving:
		m.transferPending(v, terms)
	case !r.committed || (m.mayPrune && r.namesTooMany()) || terms.Owner != r.current.Owner || terms.Keep != (r.current.Keep != ""),
		served && terms.Attaching != r.current.Attaching:
		record := r.updated(terms.Owner)
		written := m.key.written
		// Until the address is bound, keep the record's Attaching. The caller may not know yet that a hook of the previous
		// process has already attached the address to this host.
		if served {
			record.Attaching = terms.Attaching
		}
		record.Keep = terms.keepValue(record.Keep)
		m.start(hold.ctx, func(ctx context.Context) writeResult { return m.key.rewrite(ctx, record, written, m.failures) })
	}
}

// shownBy reports whether v shows this hold. After a steal, an older State could make us hand the lock back to the dead host.
func (m *maintainer) shownBy(v observed) bool {
	return v.State != nil && (v.Locks[m.key.name].Session == m.hold.session.id || m.key.written.shownBy(v.State))
}

// start runs a write in a goroutine of its own.
func (m *maintainer) start(ctx context.Context, write func(context.Context) writeResult) {
	m.writing = true
	go func() { m.result <- write(ctx) }()
}

// writeResult is what the goroutine of a write reports to run.
type writeResult struct {
	sent       time.Duration // when the request that proves the write was sent
	index      uint64        // the key's new index, or 0 if it is unknown or unchanged
	end        *End          // the end of the hold, or nil if the hold goes on
	record     *kv.Record    // the record that was written; nil after a transfer or a failure
	refused    bool          // a transfer has not happened, and is to be retried
	prepared   bool          // Prepare has returned
	passedOver string        // the session of a successor that did not answer
}

// onResult applies the result of the write that was under way.
func (m *maintainer) onResult(r writeResult) {
	m.writing = false
	m.key.transferEnd = nil
	if m.abort != nil {
		m.abort(nil)
		m.abort = nil
	}
	m.key.written.index = cmp.Or(r.index, m.key.written.index)
	m.passedOver = cmp.Or(r.passedOver, m.passedOver)
	if r.record != nil {
		m.records.current = *r.record
		m.records.committed = true
		m.publishKeep()
		m.hold.known.advance(r.sent)
	}
	if r.end != nil {
		m.hold.finish(*r.end)
	}
	if r.prepared {
		m.prepared = true
		if m.stopping() {
			m.stopWithin(m.hold.process.contenders.transferTime())
		}
	}
	if r.refused {
		m.hold.contender.forgetRequest()
		m.pending.timer.Reset(max(retryDelay, m.pending.left()))
	}
}

const (
	// pruneDelay is how long after the bind the previous owners are removed from the record, at most. The write that removes
	// them is not urgent, and it wakes every member, which may still be binding other addresses.
	pruneDelay = 200 * time.Millisecond
	// pruneSlot replaces pruneDelay after a handover, because a move command may be waiting for the pruned record. All delays
	// end at a multiple of pruneSlot, so that hundreds of addresses share few transactions.
	pruneSlot = 50 * time.Millisecond
)

// pruneIn is how long after the bind the previous owners are removed from the record.
func (m *maintainer) pruneIn() time.Duration {
	delay := pruneDelay
	if m.hold.acquired.Previous.State == kv.RecordHandover {
		delay = pruneSlot
	}
	return inSlot(delay)
}

// silenceEnds returns a channel that fires when the record may have to name fewer silent owners. It returns nil if no silent
// owner can expire.
func (m *maintainer) silenceEnds() <-chan time.Time {
	if _, left := m.hold.silent.get(); left > 0 {
		return time.After(inSlot(left + pruneSlot))
	}
	return nil
}

// inSlot shortens a delay so that it ends at a multiple of pruneSlot on the wall clock.
func inSlot(delay time.Duration) time.Duration {
	return delay - time.Duration(time.Now().Add(delay).UnixNano())%pruneSlot
}

// close stops the timers of run, and waits for the write under way.
func (m *maintainer) close() {
	m.hold.contender.setIdle(false)
	m.pending.timer.Stop()
	m.stopTimer.Stop()
	m.seenTimer.Stop()
	if m.writing {
		m.onResult(<-m.result)
	}
}

const (
	// lossTimeout limits the request that finds out whether the session was lost with the lock.
	lossTimeout = time.Second
	// holdOffTime is how long a lock is left to others after a requested release without a successor. It is long enough for a
	// `consul lock` that waits, or is about to be started.
	holdOffTime = 10 * time.Second
)

// errReturned is the reason of a hold that was released without a reason while it still went on.
var errReturned = cause.Failure.Errorf("nothing serves the lock any more")

// end ends the hold if nothing else has, joins the goroutine of run, and gives the lock up.
func (m *maintainer) end(result Result) End {
	m.hold.finish(End{Kind: SteppedDown, Reason: cmp.Or(result.Reason, errReturned)})
	m.running.Wait()
	m.unwatchSession()
	return m.conclude(m.acquireCtx, result)
}

// conclude does what the end of the hold still requires in Consul, after the caller has stopped serving. Usually it transfers or
// releases the lock.
func (m *maintainer) conclude(ctx context.Context, result Result) End {
	hold := m.hold
	end := m.hold.Ended()
	v, _ := hold.process.latest.Get()
	switch end.Kind {
	case SessionLost:
	case Transferred:
		if end.deferred != nil { // the transfer is still to be written, even if ctx has ended
			to := kv.Candidate{Node: end.Handover.Node, Session: end.Handover.Session}
			if !result.clean() || !m.transferUnbound(context.WithoutCancel(ctx), to, end.deferred) {
				m.release(ctx, end.deferred, result)
			}
		} else if result.SuccessorSilent && result.clean() && end.Handover != nil {
			m.key.takeBack(ctx, v.State, *end.Handover, m.records.takenBack(v.State, *end.Handover, ctx.Err() != nil))
		}
	case Taken:
		hold.process.penalize(end.Reason)
	case LockLost:
		return m.afterLoss(ctx, end, result)
	case Released:
		m.release(ctx, end.Reason, result)
		if errors.Is(end.Reason, kv.ErrRequested) {
			hold.contender.holdOff(hold.process.now() + holdOffTime)
		}
	case SteppedDown:
		if to, ok := m.successor(v); !result.clean() || !ok || ctx.Err() != nil || !m.transferUnbound(ctx, to, end.Reason) {
			m.release(ctx, end.Reason, result)
		}
	case Stopped:
		m.release(ctx, end.Reason, result)
	}
	return end
}

// transferUnbound transfers the lock after this process has stopped serving, and reports whether the transfer has worked. The
// record tells the successor that it need not wait for our released frame before it binds the address.
func (m *maintainer) transferUnbound(ctx context.Context, to kv.Candidate, reason error) bool {
	index, err := m.key.transfer(ctx, m.records.afterUnbind(to, reason), m.key.written)
	if err != nil {
		m.key.log.Warn("could not transfer the lock", "to", to.Node, "error", err)
		return false
	}
	m.key.written.index = index
	m.key.log.Info("lock transferred", "to", to.Node, "reason", reason)
	return true
}

// afterLoss asks Consul whether the session was lost with the lock. If the session lives, the key is released. A key that was
// overwritten or could not be seen may still have our session, and would block all other members.
func (m *maintainer) afterLoss(ctx context.Context, lost End, result Result) End {
	once, cancel := context.WithTimeout(context.WithoutCancel(ctx), lossTimeout)
	defer cancel()
	_ = m.hold.process.renewOnce(once, m.hold.session) // cancels the session's context if the session is gone
	if m.hold.session.ctx.Err() != nil {
		return m.sessionLost()
	}
	m.release(ctx, lost.Reason, result)
	return lost
}

func (m *maintainer) release(ctx context.Context, reason error, result Result) {
	record := m.records.final(reason, result)
	if terms, _ := m.hold.contender.terms.Get(); errors.Is(reason, kv.ErrServiceLeft) || errors.Is(terms.Unfit, kv.ErrServiceLeft) {
		record, _ = record.GiveBack(m.lock.Service, m.hold.process.Node(), wallClock())
	}
	m.key.release(ctx, record, reason)
}
