package lease

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/internal/lib/stack"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const (
	// pruneDelay is how long after the bind the previous owners are pruned from the record, at most. That write is not urgent,
	// and it wakes every member, which may still be binding other addresses.
	pruneDelay = 200 * time.Millisecond
	// pruneSlot is the delay after a handover, when a move command may be waiting for that write. All delays end at a multiple
	// of pruneSlot, so that hundreds of addresses share few transactions.
	pruneSlot = 50 * time.Millisecond
)

// holdLoop does the work in Consul while a lock is held: it writes the record, notices a loss, and transfers the lock. From begin
// to end, the goroutine of run owns it; before and after, that of Acquire does. At most one write is under way,
// so that each can be conditional on the one before. The write has its own goroutine, so that a hanging request cannot hide
// the loss of the lock.
type holdLoop struct {
	held    *Held
	key     heldKey
	records records

	// Set by begin.
	stop           context.Context // the context of Acquire
	running        sync.WaitGroup  // for the goroutine of run
	unwatchSession func() bool     // stops the context.AfterFunc that ends the hold with its session

	pending    pendingTransfer
	result     chan writeResult        // of the write under way
	writing    bool                    // a write is under way
	abort      context.CancelCauseFunc // abandons the transfer under way; nil: there is none
	mayPrune   bool                    // the address is bound, and the delay of pruneIn has passed
	prepared   bool                    // Prepare of the lock was called and has returned
	passedOver string                  // the session of the last successor that did not answer
	failures   *failurelog.Log         // of rewrite

	stopDeadline time.Time   // for the transfer of a stop; zero: the process does not stop
	stopTimer    *time.Timer // fires at stopDeadline
	seenTimer    *time.Timer // fires when checkSeen is due
	seenDue      bool        // it has fired

	// These close when step has to run again. stateChanged is set only until the watch shows our last write.
	stateChanged, wantedChanged <-chan struct{}
}

// writeResult is what the goroutine of a write reports to run.
type writeResult struct {
	sent       time.Duration
	index      uint64
	end        *End       // what ends the hold; nil: it goes on
	record     *kv.Record // what was written; nil: nothing, or a transfer
	refused    bool       // a transfer has not happened, and is to be retried
	prepared   bool       // Prepare has returned
	passedOver string     // the session of a successor that did not answer
}

// acquired records that our write has acquired the lock at index. sent is when the request that proves it was sent, and took
// is the duration of the write.
func (h *holdLoop) acquired(index uint64, sent, took time.Duration) *holdLoop {
	h.records.committed, h.key.written.index, h.key.seen, h.held.Committed = true, index, max(h.key.seen, sent), took
	h.held.known.Set(sent)
	return h
}

// publishKeep updates [Held.Keeps] after the current record was committed.
func (h *holdLoop) publishKeep() {
	if nonce := h.records.current.Keep; nonce != h.held.Keeps() {
		h.held.keeps.Set(committedKeep{nonce, h.key.written})
	}
}

// run is the only writer of the key until the hold ends. It ends the hold as soon as a State shows that the key is not
// ours, or that no node may have it.
func (h *holdLoop) run() {
	held := h.held
	h.result = make(chan writeResult, 1)
	h.failures = failurelog.New(h.key.log, "writing the record")
	h.pending.timer, h.stopTimer, h.seenTimer = stoppedTimer(), stoppedTimer(), time.NewTimer(held.session.ttl/2)
	defer h.close()
	stopped, bound := h.stop.Done(), held.bound
	var prune <-chan time.Time
	for held.run.Err() == nil {
		stack.Borrow(h.step)
		held.contender.setIdle(h.mayPrune && !h.writing && !h.prepared && held.run.Err() == nil)
		select {
		case <-h.stateChanged:
		case <-held.contender.news:
		case <-h.wantedChanged:
		case <-bound:
			bound, prune = nil, time.After(h.pruneIn())
		case <-prune:
			prune, h.mayPrune = h.silenceEnds(), true
		case <-h.pending.timer.C:
			h.pending.due = true
		case r := <-h.result:
			h.onResult(r)
		case <-h.seenTimer.C:
			h.seenDue = true
		case <-stopped:
			stopped = nil
			h.beginStop()
		case <-h.stopTimer.C:
			// A transfer under way has the same deadline, and only its result tells whether it was sent.
			if h.key.underWay == nil {
				held.finish(h.stopEnd())
			}
		case <-held.run.Done():
		}
	}
}

// close waits for the write under way.
func (h *holdLoop) close() {
	h.held.contender.setIdle(false)
	h.pending.timer.Stop()
	h.stopTimer.Stop()
	h.seenTimer.Stop()
	if h.writing {
		h.onResult(<-h.result)
	}
}

// step ends the hold or starts the write that is due.
func (h *holdLoop) step() {
	v, stateChanged := h.held.process.latest.Get()
	if v.State != nil && h.key.written.shownBy(v.State) {
		stateChanged = nil
	}
	lock, wantedChanged := h.held.contender.wanted.Get()
	h.stateChanged, h.wantedChanged = stateChanged, wantedChanged
	history := h.key.written.history
	end, over := h.key.verify(v)
	if h.key.written.history != history && !v.Locks[h.key.name].Record.Same(h.records.current) {
		h.records.committed = false // a restored snapshot has brought an earlier record back
	}
	if h.seenDue && !over {
		var wait time.Duration
		wait, end, over = h.key.checkSeen(h.held.Keeps() != "")
		h.seenTimer.Reset(wait)
		h.seenDue = false
	}
	if over && end.Kind == Released && h.mustPrepare(lock) {
		h.prepare(lock, end.Reason)
	} else if over {
		h.held.finish(end)
		return
	}
	h.write(v, lock)
}

// pruneIn is how long after the bind the previous owners are removed from the record.
func (h *holdLoop) pruneIn() time.Duration {
	delay := pruneDelay
	if h.held.Previous.State == kv.RecordHandover {
		delay = pruneSlot
	}
	return inSlot(delay)
}

// silenceEnds fires when the record need not name silent owners any more. It is nil if there are none.
func (h *holdLoop) silenceEnds() <-chan time.Time {
	if _, left := h.held.silent.get(); left > 0 {
		return time.After(inSlot(left + pruneSlot))
	}
	return nil
}

// inSlot shortens a delay so that it ends at a multiple of pruneSlot on the wall clock.
func inSlot(delay time.Duration) time.Duration {
	return delay - time.Duration(time.Now().Add(delay).UnixNano())%pruneSlot
}

// shownBy reports whether v shows this hold. After a steal, an older State could make us hand the lock back to the dead host.
func (h *holdLoop) shownBy(v observed) bool {
	return v.State != nil && (v.Locks[h.key.name].Session == h.held.session.id || h.key.written.shownBy(v.State))
}

// write starts the write that is due, unless one is under way.
func (h *holdLoop) write(v observed, lock *Lock) {
	held, r := h.held, &h.records
	if h.writing || held.run.Err() != nil {
		return
	}
	served := held.isBound()
	if served && h.shownBy(v) && !h.stopping() {
		h.pending.update(h.nextTransfer(v, lock))
		if h.pending.due && lock.Group != "" && !held.contender.endGroupDelay(v.State, h.pending.Transfer) {
			h.pending.due = false
			h.pending.timer.Reset(retryDelay)
		}
	}
	stays := held.process.contenders.restarting.Load() && !h.prepared // the next process transfers the lock
	leaving := h.stopping() || (served && h.pending.due && !stays)
	if !leaving {
		h.undoPrepare(lock)
	}
	switch standIn, ok := h.standIn(v, lock); {
	case ok:
		held.finish(deferTransfer(r.handover(standIn, kv.ErrServed), kv.ErrServed))
	case leaving && h.mustPrepare(lock):
		h.prepare(lock, h.leavingReason())
	case h.stopping():
		h.transferAtStop(v)
	case leaving:
		h.transferPending(v, lock)
	case !r.committed || (h.mayPrune && r.namesTooMany()) || lock.Owner != r.current.Owner || lock.Keep != (r.current.Keep != ""),
		served && lock.Attaching != r.current.Attaching:
		record, written := r.updated(lock.Owner), h.key.written
		if served { // before that, the caller may not know yet that the previous process has attached the address
			record.Attaching = lock.Attaching
		}
		record.Keep = lock.keepValue(record.Keep)
		h.start(held.run, func(ctx context.Context) writeResult { return h.key.rewrite(ctx, record, written, h.failures) })
	}
}

// start runs a write in a goroutine of its own.
func (h *holdLoop) start(ctx context.Context, write func(context.Context) writeResult) {
	h.writing = true
	go func() { h.result <- write(ctx) }()
}

// onResult applies the result of the write that was under way.
func (h *holdLoop) onResult(r writeResult) {
	h.writing, h.key.underWay = false, nil
	if h.abort != nil {
		h.abort(nil)
		h.abort = nil
	}
	h.key.written.index, h.passedOver = cmp.Or(r.index, h.key.written.index), cmp.Or(r.passedOver, h.passedOver)
	if r.record != nil {
		h.records.current, h.records.committed = *r.record, true
		h.publishKeep()
		h.held.known.advance(r.sent)
	}
	if r.end != nil {
		h.held.finish(*r.end)
	}
	if r.prepared {
		h.prepared = true
		if h.stopping() {
			h.stopWithin(h.held.process.contenders.transferTime())
		}
	}
	if r.refused {
		h.held.contender.forgetRequest()
		h.pending.timer.Reset(max(retryDelay, h.pending.left()))
	}
}
