package lease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/internal/failurelog"
	"github.com/consul-vip/consul-vip/internal/stack"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

const (
	// settleDelay is how long after a takeover the owners before stay in the record, at most.
	// Nobody waits for that write, but each wakes every member, and of a hundred addresses that
	// are taken over at once, many are not bound yet.
	settleDelay = 200 * time.Millisecond
	// settleSlot is the same after a handover, because a move waits for it. Slots end for all locks
	// at the same time, so that hundreds of addresses need few transactions.
	settleSlot = 50 * time.Millisecond
)

// tenure keeps a lock while the function of its hold runs: it writes the record,
// transfers the lock and ends the hold. It belongs to the goroutine of
// [Held.keep]. At most one write is under way, in a goroutine of its own, so that
// no write keeps the tenure from noticing that the lock is lost, and each write can
// be conditional on the one before.
type tenure struct {
	h          *Held
	stop       context.Context // ends when the process wants to stop holding the lock
	due        *pendingTransfer
	answer     chan answer             // of the write under way
	writing    bool                    // a write is under way
	settled    bool                    // the address has been bound for a while
	abort      context.CancelCauseFunc // gives up the transfer under way; nil: there is none
	deadline   time.Time               // of a stop's transfer; zero: the process does not stop
	giveUp     *time.Timer             // fires at the deadline
	prepared   bool                    // Prepare of the lock was called and has returned
	recording  *failurelog.Log
	passedOver string // the session of the last successor that did not answer

	unseen *time.Timer // fires when it is time to look when a State last showed the lock
	blind  bool        // it has fired
	// The changes since the last look: another State, if news does not tell, and another way to contend.
	seen, altered <-chan struct{}
}

// answer is the result of a write.
type answer struct {
	sent  time.Duration
	index uint64
	end   *End // what ends the hold; nil: it goes on
	// record is what was written; nil: nothing, or a transfer.
	record *state.Record
	// refused: a transfer did not work, and is to be tried again.
	refused bool
	// prepared: Prepare has returned.
	prepared bool
	// passedOver is the session of a successor that did not answer.
	passedOver string
}

// keep keeps the lock until the hold ends. It is the only goroutine that writes to
// the key meanwhile, and ends the hold as soon as a State shows that the key is not
// ours or that no node may have it.
func (h *Held) keep(ctx context.Context) {
	t := newTenure(ctx, h)
	defer t.close()
	stopped, bound := ctx.Done(), h.bound
	var settle <-chan time.Time
	for h.run.Err() == nil {
		stack.Borrow(t.look)
		select {
		case <-t.seen:
		case <-h.contender.news:
		case <-t.altered:
		case <-bound:
			bound, settle = nil, time.After(h.settlesIn())
		case <-settle:
			settle, t.settled = h.silenceEnds(), true
		case <-t.due.timer.C:
			t.due.ripe = true
		case a := <-t.answer:
			t.onAnswer(a)
		case <-t.unseen.C:
			t.blind = true
		case <-stopped:
			stopped = nil
			t.beginStop()
		case <-t.giveUp.C:
			// A transfer under way has the same deadline, and only its answer tells whether it was sent.
			if h.underWay == nil {
				h.finish(t.stopEnd())
			}
		case <-h.run.Done():
		}
	}
}

func newTenure(stop context.Context, h *Held) *tenure {
	return &tenure{
		h: h, stop: stop, due: newPendingTransfer(), answer: make(chan answer, 1),
		giveUp: stoppedTimer(), unseen: time.NewTimer(h.session.ttl / 2), recording: failurelog.New(h.log, "writing the record"),
	}
}

// look ends the hold or starts the write that is due, as everything is now.
func (t *tenure) look() {
	h := t.h
	v, seen := h.keeper.latest.Get()
	if v.State != nil && h.written.shownBy(v.State) {
		seen = nil // h.contender.news tells
	}
	lock, altered := h.contender.wanted.Get()
	t.seen, t.altered = seen, altered
	end, over := h.judge(v)
	if t.blind && !over {
		var wait time.Duration
		wait, end, over = h.unseen()
		t.unseen.Reset(wait)
		t.blind = false
	}
	if over && !t.putOff(end, lock) {
		h.finish(end)
		return
	}
	t.write(v, lock)
}

// settlesIn is how long after the address was bound the record says that nobody before
// has it. A move waits for that.
func (h *Held) settlesIn() time.Duration {
	delay := settleDelay
	if h.Previous.State == state.RecordHandover {
		delay = settleSlot
	}
	return inSlot(delay)
}

// silenceEnds fires when the record need not name silent owners any more. It is nil if there are none.
func (h *Held) silenceEnds() <-chan time.Time {
	if _, left := h.stillSilent(); left > 0 {
		return time.After(inSlot(left + settleSlot))
	}
	return nil
}

// inSlot shortens a delay so that it ends with a slot.
func inSlot(delay time.Duration) time.Duration {
	return delay - time.Duration(time.Now().Add(delay).UnixNano())%settleSlot
}

// close waits for the write under way.
func (t *tenure) close() {
	t.due.timer.Stop()
	t.giveUp.Stop()
	t.unseen.Stop()
	if t.writing {
		t.onAnswer(<-t.answer)
	}
}

// write starts the write that is due, if none is under way.
func (t *tenure) write(v observed, lock *Lock) {
	h := t.h
	if t.writing || h.run.Err() != nil {
		return
	}
	served := h.isBound()
	if served && v.State != nil && !t.stopping() {
		t.due.consider(t.next(v, lock))
		if t.due.ripe && lock.Group != "" && !h.contender.lead(v.State, t.due.Transfer) {
			t.due.ripe = false
			t.due.timer.Reset(retryDelay)
		}
	}
	leaving := t.stopping() || (served && t.due.ripe)
	if !leaving {
		t.keepAfterAll(lock)
	}
	switch {
	case leaving && t.mustPrepare(lock):
		t.prepare(lock, t.leavingReason())
	case t.stopping():
		t.transferAtStop(v)
	case served && t.due.ripe:
		t.carryOut(v, lock)
	case !h.recorded || (t.settled && h.namesTooMany()) || lock.Owner != h.record.Owner || lock.Keep != (h.record.Keep != ""):
		t.rewrite(lock)
	}
}

// next is where the lock should go, as v shows it. A lock that nobody is to have while no
// member is fit for it is released as soon as the others know that this one is not: one
// of them may have become fit meanwhile.
func (t *tenure) next(v observed, lock *Lock) state.Transfer {
	node := t.h.keeper.Node()
	next := v.Transfer(lock.Name, node, lock.PreemptDelay)
	if lock.Group != "" {
		next = t.h.contender.follow(v.State, next)
	}
	if next.Reason == nil && lock.Unfit != nil && lock.UnfitIneligible && v.Members[node].IsUnfit(lock.Name) {
		return state.Transfer{Reason: state.ErrUnfit}
	}
	return next
}

// stopEnd is the end of a hold that stops without a transfer.
func (t *tenure) stopEnd() End { return End{Kind: Stopped, Reason: context.Cause(t.stop)} }

// beginStop gives up a transfer under way: a stop has time of its own for one.
// Without a successor there is nothing to wait for.
func (t *tenure) beginStop() {
	lock, _ := t.h.contender.wanted.Get()
	timeout, prepares := t.h.keeper.transferTime(), t.mustPrepare(lock)
	if prepares {
		timeout += lock.PrepareTimeout
	}
	t.stopWithin(timeout)
	if t.abort != nil {
		t.abort(context.Cause(t.stop))
	}
	v, _ := t.h.keeper.latest.Get()
	if _, ok := t.h.successor(v); !ok && !prepares {
		t.h.finish(t.stopEnd())
	}
}

func (t *tenure) stopWithin(timeout time.Duration) {
	t.deadline = time.Now().Add(timeout)
	t.giveUp.Reset(timeout)
}

func (t *tenure) stopping() bool { return !t.deadline.IsZero() }

// start runs a write in a goroutine of its own, which reports by an answer.
func (t *tenure) start(ctx context.Context, write func(context.Context) answer) {
	t.writing = true
	go func() { t.answer <- write(ctx) }()
}

// startTransfer starts a write that transfers the lock by this record, and that
// beginStop gives up. The record of a request without a successor has no session.
func (t *tenure) startTransfer(record state.Record, reason error, write func(context.Context) answer) {
	ctx, abort := context.WithCancelCause(t.h.run)
	t.abort = abort
	if record.Session != "" {
		t.h.underWay = &transfer{record.Session, transferredBy(record, reason)}
	}
	t.start(ctx, write)
}

// transferredBy is the end of a hold whose lock was transferred by this record.
func transferredBy(record state.Record, reason error) End {
	return End{Kind: Transferred, Reason: fmt.Errorf("transferred to %s: %w", record.Node, reason), Handover: &record}
}

// onAnswer takes the result of the write that was under way.
func (t *tenure) onAnswer(a answer) {
	h := t.h
	t.writing, h.underWay = false, nil
	if t.abort != nil {
		t.abort(nil)
		t.abort = nil
	}
	if a.index != 0 {
		h.written.index = a.index
	}
	if a.record != nil {
		h.record, h.recorded = *a.record, true
		h.committed()
		h.knownAt(a.sent)
	}
	if a.end != nil {
		h.finish(*a.end)
	}
	if a.prepared {
		t.prepared = true
		if t.stopping() {
			t.stopWithin(h.keeper.transferTime())
		}
	}
	t.passedOver = cmp.Or(a.passedOver, t.passedOver)
	if a.refused {
		h.contender.stay()
		t.due.timer.Reset(max(retryDelay, t.due.left()))
	}
}

// namesTooMany reports whether the record of a bound address names a host that cannot have it any more.
func (h *Held) namesTooMany() bool {
	return len(h.record.Before) > 0 || len(h.record.Silent) > len(h.knownSilent())
}

// currentRecord is the record of this tenure, brought up to date. Once the address is bound
// here, no previous owner can have it but a silent one.
func (h *Held) currentRecord(owner state.Owner) state.Record {
	record := h.record
	record.Owner = owner
	if h.isBound() {
		record.Before, record.Silent, record.Moved = nil, h.knownSilent(), h.moved
	}
	return record
}

// rewrite starts to write the current record.
func (t *tenure) rewrite(lock *Lock) {
	h := t.h
	record, written := h.currentRecord(lock.Owner), h.written
	record.Keep = lock.keepNonce(record.Keep)
	t.start(h.run, func(ctx context.Context) answer { return h.rewrite(ctx, record, written, t.recording) })
}

// rewrite writes the record until Consul has confirmed it, the lock is lost or ctx
// ends. The write is conditional on the one before, so nothing that is still under
// way from an earlier hold can be mistaken for it or change it.
func (h *Held) rewrite(ctx context.Context, record state.Record, written mark, failures *failurelog.Log) answer {
	key := h.keeper.keys.Lock(h.contender.name)
	var pause consul.Backoff
	for ctx.Err() == nil {
		sent := h.keeper.now()
		index, err := h.keeper.consul.Commit(ctx,
			consul.Unchanged(key, written.index),
			consul.Acquire(key, record.Encode(), h.session.id))
		if err == nil {
			failures.Record(nil)
			return answer{sent: sent, index: index, record: &record}
		}
		if ctx.Err() != nil {
			break
		}
		if !errors.Is(err, consul.ErrUnsent) {
			// It may have happened. A refusal may have another reason than the key.
			if a, known := h.readBack(ctx, record, written); known {
				failures.Record(nil)
				return a
			}
		}
		failures.Record(err)
		pause.WaitInStep(ctx)
	}
	return answer{}
}

// readBack finds out what became of a write of record, which only Consul's leader
// knows. It returns false if the key is unchanged or Consul does not answer.
func (h *Held) readBack(ctx context.Context, record state.Record, written mark) (answer, bool) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	l, sent, err := h.keeper.readLock(ctx, h.contender.name)
	switch {
	case err != nil:
		return answer{}, false
	case l.Session == h.session.id && l.Index == written.index:
		return answer{}, false
	case l.Session == h.session.id && l.Record.Same(record):
		return answer{sent: sent, index: l.Index, record: &record}, true
	}
	end := h.lost(l)
	return answer{end: &end}, true
}

// transferAtStop transfers the lock because the hold is to stop, or ends the hold
// where there is no successor.
func (t *tenure) transferAtStop(v observed) {
	h := t.h
	to, ok := h.successor(v)
	if !ok {
		h.finish(t.stopEnd())
		return
	}
	reason, written, deadline, stopEnd := context.Cause(t.stop), h.written, t.deadline, t.stopEnd()
	record := h.handoverRecord(to, reason)
	t.startTransfer(record, reason, func(ctx context.Context) answer {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if h.successorSilent(ctx, to) {
			return answer{end: &stopEnd} // a release needs no proof either
		}
		a := h.transfer(ctx, record, written, reason)
		if a.refused {
			return answer{end: &stopEnd}
		}
		return a
	})
}

// carryOut carries out the transfer that is due. If some time has passed since a State has asked for
// it, Consul may have no leader by now: the address would go, and nobody could take it.
func (t *tenure) carryOut(v observed, lock *Lock) {
	h, due, written := t.h, t.due.Transfer, t.h.written
	waited := due.Delay > 0 || t.prepared
	record := h.handoverRecord(due.To, due.Reason)
	t.due.ripe = false
	// A member that a record names as unheard is a successor again only after it has written its key, so it is alive.
	ask, unheard := due.To.Session != t.passedOver, h.currentRecord(lock.Owner)
	unheard.Unheard = v.Unheard(due.To.Node)
	t.startTransfer(record, due.Reason, func(ctx context.Context) answer {
		if ask && h.successorSilent(ctx, due.To) && ctx.Err() == nil {
			a := h.rewrite(h.run, unheard, written, t.recording)
			a.refused, a.passedOver = true, due.To.Session
			return a
		}
		if due.Request != 0 && !h.accept(ctx, due.Request) {
			return answer{refused: true}
		}
		if waited && due.Request == 0 && !h.confirmed(ctx) {
			return answer{refused: true}
		}
		if due.To.Session != "" {
			a := h.transfer(ctx, record, written, due.Reason)
			if !a.refused || !errors.Is(due.Reason, state.ErrRequested) || ctx.Err() != nil {
				return a
			}
		}
		return answer{end: &End{Kind: Released, Reason: fmt.Errorf("released: %w", due.Reason)}}
	})
}

// transfer makes the lock, which is as it was last written, the successor's by this
// record, in one Raft commit: Consul lets any client lock a key for any session. This
// process goes on serving until then, and should until the successor has seen the
// commit. If the answer is not refused the lock was transferred, or may have been; in
// the latter case it may be found under our session afterwards.
func (h *Held) transfer(ctx context.Context, record state.Record, written mark, reason error) answer {
	if h.stopsFirst() {
		return answer{end: new(deferTransfer(record, reason))}
	}
	ctx, cancel := context.WithTimeout(ctx, h.keeper.transferTime())
	defer cancel()
	began := time.Now()
	index, err := h.keeper.consul.Commit(ctx, h.transferOps(record, written)...)
	end := transferredBy(record, reason)
	switch {
	case errors.Is(err, consul.ErrConflict), errors.Is(err, consul.ErrUnsent):
		h.log.Warn("could not transfer the lock", "to", record.Node, "error", err)
		return answer{refused: true}
	case err != nil && h.Ended().Kind != Transferred: // else a State has shown it before the answer came
		h.log.Warn("transferring the lock, but Consul did not confirm it", "to", record.Node, "error", err)
		end.Reason = fmt.Errorf("transfer to %s not confirmed by Consul: %w", record.Node, reason)
	default:
		h.log.Info("lock transferred", "to", record.Node, "commit", time.Since(began).Round(10*time.Microsecond).String(), "reason", reason)
	}
	return answer{index: index, end: &end}
}

// confirmed reports whether Consul has a leader, which says that the lock is ours.
func (h *Held) confirmed(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	return h.Confirm(ctx, h.keeper.now()) == nil
}
