package lease

import (
	"cmp"
	"context"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/internal/lib/stack"
	"github.com/consul-vip/consul-vip/lease/state"
)

const (
	// settleDelay is the longest time for which the record names the previous owners after a takeover. Nobody waits for
	// the write that removes them, but it wakes every member, which may still be binding other addresses.
	settleDelay = 200 * time.Millisecond
	// settleSlot replaces it after a handover, because a move command waits for that write. Slots end at the same time
	// for all locks, so that hundreds of addresses need few transactions.
	settleSlot = 50 * time.Millisecond
)

// tenure is the side of a hold that faces Consul: it writes the record, transfers the lock, and ends the hold. While the
// function of the hold runs, the goroutine of run owns it; before and after, that of Hold does. At most one write is
// under way, so that each can be conditional on the one before. It has its own goroutine, so that the tenure notices the
// loss of the lock meanwhile.
type tenure struct {
	h       *Held
	key     heldKey
	records records

	stop       context.Context // of Hold
	pending    pendingTransfer
	result     chan writeResult        // of the write under way
	writing    bool                    // a write is under way
	abort      context.CancelCauseFunc // abandons the transfer under way; nil: there is none
	settled    bool                    // the address has been bound for a while
	prepared   bool                    // Prepare of the lock was called and has returned
	passedOver string                  // the session of the last successor that did not answer
	failures   *failurelog.Log         // of rewrite

	stopDeadline time.Time   // for the transfer of a stop; zero: the process does not stop
	stopTimer    *time.Timer // fires at stopDeadline
	seenTimer    *time.Timer // fires when checkSeen is due
	seenDue      bool        // it has fired

	// These close when step has to run again. stateChanged is nil if the contender's news suffices.
	stateChanged, wantedChanged <-chan struct{}
}

// writeResult is the result of a write.
type writeResult struct {
	sent       time.Duration
	index      uint64
	end        *End          // what ends the hold; nil: it goes on
	record     *state.Record // what was written; nil: nothing, or a transfer
	refused    bool          // a transfer has not happened, and is to be retried
	prepared   bool          // Prepare has returned
	passedOver string        // the session of a successor that did not answer
}

// acquired records that our write has acquired the lock at index. It took so long, and the request that proves it was
// sent at the time sent.
func (t *tenure) acquired(index uint64, sent, took time.Duration) *tenure {
	t.records.committed, t.key.written.index, t.key.seen, t.h.Committed = true, index, max(t.key.seen, sent), took
	t.h.known.Set(sent)
	return t
}

// publishKeep updates [Held.Keeps] after the current record was committed.
func (t *tenure) publishKeep() {
	if nonce := t.records.current.Keep; nonce != t.h.Keeps() {
		t.h.keeps.Set(committedKeep{nonce, t.key.written})
	}
}

// run is the only writer of the key until the hold ends. It ends the hold as soon as a State shows that the key is not
// ours, or that no node may have it.
func (t *tenure) run(stop context.Context) {
	h := t.h
	t.stop, t.result, t.failures = stop, make(chan writeResult, 1), failurelog.New(t.key.log, "writing the record")
	t.pending.timer, t.stopTimer, t.seenTimer = stoppedTimer(), stoppedTimer(), time.NewTimer(h.session.ttl/2)
	defer t.close()
	stopped, bound := stop.Done(), h.bound
	var settle <-chan time.Time
	for h.run.Err() == nil {
		stack.Borrow(t.step)
		h.contender.setResting(t.settled && !t.writing && !t.prepared && h.run.Err() == nil)
		select {
		case <-t.stateChanged:
		case <-h.contender.news:
		case <-t.wantedChanged:
		case <-bound:
			bound, settle = nil, time.After(t.settlesIn())
		case <-settle:
			settle, t.settled = t.silenceEnds(), true
		case <-t.pending.timer.C:
			t.pending.due = true
		case r := <-t.result:
			t.onResult(r)
		case <-t.seenTimer.C:
			t.seenDue = true
		case <-stopped:
			stopped = nil
			t.beginStop()
		case <-t.stopTimer.C:
			// A transfer under way has the same deadline, and only its result tells whether it was sent.
			if t.key.underWay == nil {
				h.finish(t.stopEnd())
			}
		case <-h.run.Done():
		}
	}
}

// close waits for the write under way.
func (t *tenure) close() {
	t.h.contender.setResting(false)
	t.pending.timer.Stop()
	t.stopTimer.Stop()
	t.seenTimer.Stop()
	if t.writing {
		t.onResult(<-t.result)
	}
}

// step ends the hold or starts the write that is due.
func (t *tenure) step() {
	v, stateChanged := t.h.process.latest.Get()
	if v.State != nil && t.key.written.shownBy(v.State) {
		stateChanged = nil
	}
	lock, wantedChanged := t.h.contender.wanted.Get()
	t.stateChanged, t.wantedChanged = stateChanged, wantedChanged
	history := t.key.written.history
	end, over := t.key.verify(v)
	if t.key.written.history != history && !v.Locks[t.key.name].Record.Same(t.records.current) {
		t.records.committed = false // a restored snapshot has brought an earlier record back
	}
	if t.seenDue && !over {
		var wait time.Duration
		wait, end, over = t.key.checkSeen(t.h.Keeps() != "")
		t.seenTimer.Reset(wait)
		t.seenDue = false
	}
	if over && end.Kind == Released && t.mustPrepare(lock) {
		t.prepare(lock, end.Reason)
	} else if over {
		t.h.finish(end)
		return
	}
	t.write(v, lock)
}

// settlesIn is how long after the bind the previous owners are removed from the record.
func (t *tenure) settlesIn() time.Duration {
	delay := settleDelay
	if t.h.Previous.State == state.RecordHandover {
		delay = settleSlot
	}
	return inSlot(delay)
}

// silenceEnds fires when the record need not name silent owners any more. It is nil if there are none.
func (t *tenure) silenceEnds() <-chan time.Time {
	if _, left := t.h.silent.get(); left > 0 {
		return time.After(inSlot(left + settleSlot))
	}
	return nil
}

// inSlot shortens a delay so that it ends with a slot.
func inSlot(delay time.Duration) time.Duration {
	return delay - time.Duration(time.Now().Add(delay).UnixNano())%settleSlot
}

// shownBy reports whether v is no older than this hold. An older State may show the victim of a steal as its successor.
func (t *tenure) shownBy(v observed) bool {
	return v.State != nil && (v.Locks[t.key.name].Session == t.h.session.id || t.key.written.shownBy(v.State))
}

// write starts the write that is due, unless one is under way.
func (t *tenure) write(v observed, lock *Lock) {
	h, r := t.h, &t.records
	if t.writing || h.run.Err() != nil {
		return
	}
	served := h.isBound()
	if served && t.shownBy(v) && !t.stopping() {
		t.pending.update(t.nextTransfer(v, lock))
		if t.pending.due && lock.Group != "" && !h.contender.endGroupDelay(v.State, t.pending.Transfer) {
			t.pending.due = false
			t.pending.timer.Reset(retryDelay)
		}
	}
	stays := h.process.contenders.restarting.Load() && !t.prepared // the next process transfers the lock
	leaving := t.stopping() || (served && t.pending.due && !stays)
	if !leaving {
		t.undoPrepare(lock)
	}
	switch server, ok := t.server(v, lock); {
	case ok:
		h.finish(deferTransfer(r.handover(server, state.ErrServed), state.ErrServed))
	case leaving && t.mustPrepare(lock):
		t.prepare(lock, t.leavingReason())
	case t.stopping():
		t.transferAtStop(v)
	case leaving:
		t.transferPending(v, lock)
	case !r.committed || (t.settled && r.namesTooMany()) || lock.Owner != r.current.Owner || lock.Keep != (r.current.Keep != ""):
		record, written := r.updated(lock.Owner), t.key.written
		record.Keep = lock.keepValue(record.Keep)
		t.start(h.run, func(ctx context.Context) writeResult { return t.key.rewrite(ctx, record, written, t.failures) })
	}
}

// start runs a write in a goroutine of its own.
func (t *tenure) start(ctx context.Context, write func(context.Context) writeResult) {
	t.writing = true
	go func() { t.result <- write(ctx) }()
}

// onResult applies the result of the write that was under way.
func (t *tenure) onResult(r writeResult) {
	t.writing, t.key.underWay = false, nil
	if t.abort != nil {
		t.abort(nil)
		t.abort = nil
	}
	t.key.written.index, t.passedOver = cmp.Or(r.index, t.key.written.index), cmp.Or(r.passedOver, t.passedOver)
	if r.record != nil {
		t.records.current, t.records.committed = *r.record, true
		t.publishKeep()
		t.h.known.advance(r.sent)
	}
	if r.end != nil {
		t.h.finish(*r.end)
	}
	if r.prepared {
		t.prepared = true
		if t.stopping() {
			t.stopWithin(t.h.process.contenders.transferTime())
		}
	}
	if r.refused {
		t.h.contender.forgetRequest()
		t.pending.timer.Reset(max(retryDelay, t.pending.left()))
	}
}
