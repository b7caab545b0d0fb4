package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

const (
	// retryDelay is the pause after a transfer that did not work.
	retryDelay = time.Second
	// successorTimeout is how long a successor's host has to answer. It leaves half of a stop's transferTimeout.
	successorTimeout = transferTimeout / 2
)

// nextTransfer is where the lock should go, as v shows it. With UnfitIneligible, an unfit owner without a fit successor
// releases the lock, but only once its member key says that it is unfit: another member may have become fit meanwhile.
func (t *tenure) nextTransfer(v observed, lock *Lock) state.Transfer {
	node := t.h.process.Node()
	next := v.Continued(lock.Name, node, t.pending.Transfer, v.Transfer(lock.Name, node, lock.PreemptDelay))
	if errors.Is(next.Reason, state.ErrUnfit) && lock.Unfit == nil {
		next = state.Transfer{} // the service has recovered, and the member key is about to say so
	}
	if lock.Group != "" {
		next = t.h.contender.withGroup(v.State, next)
	}
	if next.Reason == nil && lock.Unfit != nil && lock.UnfitIneligible && v.Members[node].IsUnfit(lock.Name) {
		return state.Transfer{Reason: state.ErrUnfit}
	}
	return next
}

// successor is the member to transfer the lock to, if the address is bound and there is one.
func (t *tenure) successor(v observed) (to state.Candidate, ok bool) {
	if v.State == nil || !t.h.isBound() {
		return state.Candidate{}, false
	}
	return v.Successor(t.key.name, t.h.process.Node())
}

// server is the member of [Lock].ServedBy, if the lock should go there. One that has sent it back does not get it again.
func (t *tenure) server(v observed, lock *Lock) (to state.Candidate, ok bool) {
	node, previous := t.h.process.Node(), t.h.Previous
	sentBack := previous.Hops > 0 && previous.From == node && previous.Reason == state.ErrServed.Error()
	if lock.ServedBy == "" || lock.ServedBy == node || v.State == nil || t.h.isBound() || sentBack {
		return state.Candidate{}, false
	}
	m := v.Members[lock.ServedBy]
	_, contends := m.VIPs[lock.Name]
	return state.Candidate{Node: lock.ServedBy, Session: m.Session}, contends && !v.MayBeDead(lock.ServedBy)
}

func (t *tenure) stopping() bool { return !t.stopDeadline.IsZero() }

// stopEnd is the end of a hold that stops without a transfer.
func (t *tenure) stopEnd() End { return End{Kind: Stopped, Reason: context.Cause(t.stop)} }

// beginStop abandons a transfer under way, because a stop has its own deadline for one. Without a successor or Prepare
// there is nothing to wait for.
func (t *tenure) beginStop() {
	lock, _ := t.h.contender.wanted.Get()
	timeout, prepares := t.h.process.contenders.transferTime(), t.mustPrepare(lock)
	if prepares {
		timeout += lock.PrepareTimeout
	}
	t.stopWithin(timeout)
	if t.abort != nil {
		t.abort(context.Cause(t.stop))
	}
	v, _ := t.h.process.latest.Get()
	if _, ok := t.successor(v); !ok && !prepares {
		t.h.finish(t.stopEnd())
	}
}

func (t *tenure) stopWithin(timeout time.Duration) {
	t.stopDeadline = time.Now().Add(timeout)
	t.stopTimer.Reset(timeout)
}

// leavingReason is why the lock is about to be given up.
func (t *tenure) leavingReason() error {
	if t.stopping() {
		return context.Cause(t.stop)
	}
	return t.pending.Reason
}

// mustPrepare reports whether [Lock].Prepare has to run before the lock is given up.
func (t *tenure) mustPrepare(lock *Lock) bool {
	return lock.Prepare != nil && !t.prepared && t.h.isBound()
}

// prepare calls Prepare, unless a write is under way. It counts as a write, so no other one begins meanwhile.
func (t *tenure) prepare(lock *Lock, reason error) {
	if t.writing {
		return
	}
	// Without a leader there is no transfer, and Prepare would be called again and again.
	ask := !t.stopping() && reason == t.pending.Reason && t.pending.Request == 0 && t.pending.due
	t.start(t.h.run, func(ctx context.Context) writeResult {
		if ask && !t.confirmed(ctx) {
			return writeResult{refused: true}
		}
		ctx, cancel := context.WithTimeout(ctx, lock.PrepareTimeout)
		defer cancel()
		lock.Prepare(ctx, reason)
		return writeResult{prepared: true}
	})
}

// undoPrepare calls [Lock].Kept if Prepare has run, and the lock stays after all.
func (t *tenure) undoPrepare(lock *Lock) {
	if !t.prepared {
		return
	}
	t.prepared = false
	if lock.Kept != nil {
		lock.Kept()
	}
}

// confirmed reports whether Consul has a leader, which says that the lock is ours.
func (t *tenure) confirmed(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	return t.h.Confirm(ctx, t.h.Now()) == nil
}

// startTransfer starts a write that transfers the lock with record, and that beginStop can abandon. The record has no
// session if a release was requested and there is no successor.
func (t *tenure) startTransfer(record state.Record, reason error, write func(context.Context) writeResult) {
	ctx, abort := context.WithCancelCause(t.h.run)
	t.abort = abort
	if record.Session != "" {
		t.key.underWay = new(transferredBy(record, reason))
	}
	t.start(ctx, write)
}

// transferAtStop transfers the lock because the hold is to stop. If that is not possible, it ends the hold.
func (t *tenure) transferAtStop(v observed) {
	to, ok := t.successor(v)
	if !ok {
		t.h.finish(t.stopEnd())
		return
	}
	reason, written, deadline, stopEnd := context.Cause(t.stop), t.key.written, t.stopDeadline, t.stopEnd()
	record := t.records.handover(to, reason)
	t.startTransfer(record, reason, func(ctx context.Context) writeResult {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if t.successorSilent(ctx, to) {
			return writeResult{end: &stopEnd} // after a release, the next owner needs no proof either
		}
		if r := t.handOver(ctx, record, written, reason); !r.refused {
			return r
		}
		return writeResult{end: &stopEnd}
	})
}

// transferPending starts the transfer that is due. One that has waited confirms the lock first: if Consul has lost its
// leader meanwhile, the address would go and nobody could take it.
func (t *tenure) transferPending(v observed, lock *Lock) {
	due, written := t.pending.Transfer, t.key.written
	waited := due.Delay > 0 || t.prepared
	record := t.records.handover(due.To, due.Reason)
	t.pending.due = false
	// A member that a record names as unheard is a successor again only after it has written its key, so it is alive.
	ask, unheard := due.To.Session != t.passedOver, t.records.updated(lock.Owner)
	unheard.Unheard = v.Unheard(due.To.Node)
	t.startTransfer(record, due.Reason, func(ctx context.Context) writeResult {
		if ask && t.successorSilent(ctx, due.To) && ctx.Err() == nil {
			return t.passOver(due.To, unheard, written)
		}
		if due.Request != 0 && !t.h.contender.accept(ctx, due.Request) {
			return writeResult{refused: true}
		}
		if waited && due.Request == 0 && !t.confirmed(ctx) {
			return writeResult{refused: true}
		}
		if due.To.Session != "" {
			r := t.handOver(ctx, record, written, due.Reason)
			if !r.refused || !errors.Is(due.Reason, state.ErrRequested) || ctx.Err() != nil {
				return r
			}
		}
		return writeResult{end: &End{Kind: Released, Reason: fmt.Errorf("released: %w", due.Reason)}}
	})
}

// passOver writes the record that names a silent successor as unheard. A stop waits for it, so its time is limited.
func (t *tenure) passOver(silent state.Candidate, record state.Record, written mark) writeResult {
	ctx, cancel := context.WithTimeout(t.h.run, transferTimeout)
	defer cancel()
	r := t.key.rewrite(ctx, record, written, t.failures)
	r.refused = true
	if r.record != nil {
		r.passedOver = silent.Session
	}
	return r
}

// handOver transfers the lock while this process serves; with StopFirst it only ends the hold, and conclude transfers.
// Unless the result is refused, the lock was transferred or may have been. If it was not, the next Hold finds it under
// our session.
func (t *tenure) handOver(ctx context.Context, record state.Record, written mark, reason error) writeResult {
	if t.stopsFirst() {
		return writeResult{end: new(deferTransfer(record, reason))}
	}
	end, began, log := transferredBy(record, reason), time.Now(), t.key.log
	index, err := t.key.transfer(ctx, record, written)
	switch {
	case errors.Is(err, consul.ErrConflict), errors.Is(err, consul.ErrUnsent):
		log.Warn("could not transfer the lock", "to", record.Node, "error", err)
		return writeResult{refused: true}
	case err != nil && t.h.Ended().Kind != Transferred: // otherwise a State has shown it before the answer came
		log.Warn("transferring the lock, but Consul did not confirm it", "to", record.Node, "error", err)
		end.Reason = fmt.Errorf("transfer to %s not confirmed by Consul: %w", record.Node, reason)
	default:
		log.Info("lock transferred", "to", record.Node, "commit", time.Since(began).Round(10*time.Microsecond).String(), "reason", reason)
	}
	return writeResult{index: index, end: &end}
}

// stopsFirst reports whether the lock is transferred only after this process has stopped serving.
func (t *tenure) stopsFirst() bool {
	lock, _ := t.h.contender.wanted.Get()
	return t.h.process.cfg.StopFirst && !lock.Unbound
}

// successorSilent reports whether a transfer that stops first would go to a dead host. Taking the lock back afterwards
// would be no faster than Consul, because the next owner would need a proof of release.
func (t *tenure) successorSilent(ctx context.Context, to state.Candidate) bool {
	lock, _ := t.h.contender.wanted.Get()
	if !t.stopsFirst() || lock.MemberAnswers == nil || to.Node == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	if lock.MemberAnswers(ctx, to.Node) {
		return false
	}
	t.key.log.Warn("could not transfer the lock", "to", to.Node, "error", "its host does not answer")
	return true
}
