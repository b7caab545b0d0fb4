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

const (
	// retryDelay is the pause after a transfer that did not work.
	retryDelay = time.Second
	// successorTimeout is how long a successor's host has to show that it is alive: see [Delegate.MemberAnswers]. When this
	// process stops, that question and the transfer share one transferTimeout, so half of it is left for the transfer.
	successorTimeout = transferTimeout / 2
)

// nextTransfer returns where the lock should go, as v shows it. With UnfitIneligible, an unfit owner without a fit successor
// releases the lock. It does so only once v shows the owner's member key as unfit, because an older State may lack another
// member that has become fit meanwhile.
func (m *maintainer) nextTransfer(v observed, terms *Terms) kv.Transfer {
	node := m.hold.process.Node()
	next := v.Continued(m.lock.Name, node, m.pending.Transfer, v.Transfer(m.lock.Name, node, terms.PreemptDelay))
	if errors.Is(next.Reason, kv.ErrUnfit) && terms.Unfit == nil || errors.Is(next.Reason, kv.ErrWarning) && (terms.Warning == nil || terms.Busy) {
		next = kv.Transfer{} // the service has recovered or is only busy, and the member key is about to say so
	}
	if terms.Group != "" {
		next = m.hold.contender.withGroup(v.State, next)
	}
	if next.Reason == nil && terms.Unfit != nil && terms.UnfitIneligible && v.Members[node].IsUnfit(m.lock.Name) {
		return kv.Transfer{Reason: kv.ErrUnfit}
	}
	return next
}

// standIn returns the member that serves the address without the lock ([Situation].ServedBy), if the lock should go there. A
// stand-in that has just returned the lock is not offered it again, or the lock would go back and forth.
func (m *maintainer) standIn(v observed, terms *Terms) (to kv.Candidate, ok bool) {
	node := m.hold.process.Node()
	previous := m.hold.acquired.Previous
	sentBack := previous.Hops > 0 && previous.From == node && previous.Fact == cause.Served
	if terms.ServedBy == "" || terms.ServedBy == node || v.State == nil || m.hold.isBound() || sentBack {
		return kv.Candidate{}, false
	}
	member := v.Members[terms.ServedBy]
	_, contends := member.VIPs[m.lock.Name]
	return kv.Candidate{Node: terms.ServedBy, Session: member.Session}, contends && !v.MayBeDead(terms.ServedBy)
}

// beginStop reacts to the end of the context of Acquire. It sets the deadline of the stop, and abandons a transfer under way,
// which might outlast the deadline. If there is neither a successor nor a Prepare to run, the hold ends at once.
func (m *maintainer) beginStop() {
	terms, _ := m.hold.contender.terms.Get()
	timeout := m.hold.process.contenders.transferTime()
	prepares := m.mustPrepare(terms)
	if prepares {
		timeout += terms.PrepareTimeout
	}
	m.stopWithin(timeout)
	if m.abort != nil {
		m.abort(context.Cause(m.acquireCtx))
	}
	v, _ := m.hold.process.latest.Get()
	if _, ok := m.successor(v); !ok && !prepares {
		m.hold.finish(m.stopEnd())
	}
}

func (m *maintainer) stopWithin(timeout time.Duration) {
	m.stopDeadline = time.Now().Add(timeout)
	m.stopTimer.Reset(timeout)
}

func (m *maintainer) stopping() bool { return !m.stopDeadline.IsZero() }

// stopEnd is the end of a hold that stops without a transfer.
func (m *maintainer) stopEnd() End { return End{Kind: Stopped, Reason: context.Cause(m.acquireCtx)} }

// successor returns the member to transfer the lock to. It returns false if there is no such member, or if the address is not
// bound yet.
func (m *maintainer) successor(v observed) (to kv.Candidate, ok bool) {
	if v.State == nil || !m.hold.isBound() {
		return kv.Candidate{}, false
	}
	return v.Successor(m.key.name, m.hold.process.Node())
}

// mustPrepare reports whether [Delegate.Prepare] has to run before the lock is given up.
func (m *maintainer) mustPrepare(terms *Terms) bool {
	return terms.PrepareTimeout > 0 && !m.prepared && m.hold.isBound()
}

// prepare starts [Delegate.Prepare], unless a write is under way. The call counts as a write, so that no write begins while it
// runs.
func (m *maintainer) prepare(terms *Terms, reason error) {
	if m.writing {
		return
	}
	// Before Prepare runs for a transfer that is due, have Consul's leader confirm the lock. Without a leader the transfer would
	// fail, and Prepare would run again for every retry.
	ask := !m.stopping() && reason == m.pending.Reason && m.pending.Request == 0 && m.pending.due
	m.start(m.hold.ctx, func(ctx context.Context) writeResult {
		if ask && !m.confirmed(ctx) {
			return writeResult{refused: true}
		}
		ctx, cancel := context.WithTimeout(ctx, terms.PrepareTimeout)
		defer cancel()
		m.lock.Delegate.Prepare(ctx, reason)
		return writeResult{prepared: true}
	})
}

// leavingReason is why the lock is about to be given up.
func (m *maintainer) leavingReason() error {
	if m.stopping() {
		return context.Cause(m.acquireCtx)
	}
	return m.pending.Reason
}

// undoPrepare calls [Delegate.Kept] if Prepare has run, and the lock stays after all.
func (m *maintainer) undoPrepare() {
	if !m.prepared {
		return
	}
	m.prepared = false
	m.lock.Delegate.Kept()
}

// transferAtStop transfers the lock because the context of Acquire has ended. If no transfer is possible, it ends the hold, and
// Release then frees the lock.
func (m *maintainer) transferAtStop(v observed) {
	to, ok := m.successor(v)
	if !ok {
		m.hold.finish(m.stopEnd())
		return
	}
	reason := context.Cause(m.acquireCtx)
	written := m.key.written
	deadline := m.stopDeadline
	stopEnd := m.stopEnd()
	record := m.records.handover(to, reason)
	m.startTransfer(record, reason, func(ctx context.Context) writeResult {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if m.successorSilent(ctx, to) {
			return writeResult{end: &stopEnd} // release instead, so that any live member can take the lock
		}
		if r := m.handOver(ctx, record, written, reason); !r.refused {
			return r
		}
		return writeResult{end: &stopEnd}
	})
}

// transferPending starts the transfer that is due. A transfer that has waited confirms the lock first. If Consul has lost its
// leader meanwhile, this host would give the address up, and no other host could take it.
func (m *maintainer) transferPending(v observed, terms *Terms) {
	due := m.pending.Transfer
	written := m.key.written
	waited := due.Delay > 0 || m.prepared
	record := m.records.handover(due.To, due.Reason)
	m.pending.due = false
	// Do not probe a successor that we skipped before because its host did not answer. It is a candidate again only because it
	// has written its member key since, so it is alive.
	ask := due.To.Session != m.passedOver
	unheard := m.records.updated(terms.Owner)
	unheard.Unheard = v.Unheard(due.To.Node)
	m.startTransfer(record, due.Reason, func(ctx context.Context) writeResult {
		if ask && m.successorSilent(ctx, due.To) && ctx.Err() == nil {
			return m.passOver(due.To, unheard, written)
		}
		if due.Request != 0 && !m.hold.contender.accept(ctx, due.Request) {
			return writeResult{refused: true}
		}
		if waited && due.Request == 0 && !m.confirmed(ctx) {
			return writeResult{refused: true}
		}
		if due.To.Session != "" {
			r := m.handOver(ctx, record, written, due.Reason)
			if !r.refused || !errors.Is(due.Reason, kv.ErrRequested) || ctx.Err() != nil {
				return r
			}
		}
		return writeResult{end: &End{Kind: Released, Reason: fmt.Errorf("released: %w", due.Reason)}}
	})
}

// startTransfer starts a write that transfers the lock with record, and that beginStop can abandon. The record has no
// session if a release was requested and there is no successor.
func (m *maintainer) startTransfer(record kv.Record, reason error, write func(context.Context) writeResult) {
	ctx, abort := context.WithCancelCause(m.hold.ctx)
	m.abort = abort
	if record.Session != "" {
		m.key.transferEnd = new(transferredBy(record, reason))
	}
	m.start(ctx, write)
}

// successorSilent reports whether the successor's host is dead. It asks that host only if this process stops serving before it
// transfers the lock. Taking the lock back from a dead successor would then be no faster than waiting for Consul to end the
// successor's session, because the next owner would need a proof of release.
func (m *maintainer) successorSilent(ctx context.Context, to kv.Candidate) bool {
	if !m.stopsFirst() || to.Node == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	if m.lock.Delegate.MemberAnswers(ctx, to.Node) {
		return false
	}
	m.key.log.Warn("could not transfer the lock", "to", to.Node, "error", "its host does not answer")
	return true
}

// stopsFirst reports whether the lock is transferred only after this process has stopped serving.
func (m *maintainer) stopsFirst() bool {
	terms, _ := m.hold.contender.terms.Get()
	return (m.hold.process.cfg.StopFirst || terms.Remote) && !m.lock.Unbound
}

// passOver writes the record that names a silent successor as unheard, so that the lock goes to another member. A stop waits for
// this write, so its time is limited.
func (m *maintainer) passOver(silent kv.Candidate, record kv.Record, written writeID) writeResult {
	ctx, cancel := context.WithTimeout(m.hold.ctx, transferTimeout)
	defer cancel()
	r := m.key.rewrite(ctx, record, written, m.failures)
	r.refused = true
	if r.record != nil {
		r.passedOver = silent.Session
	}
	return r
}

// confirmed reports whether Consul's leader confirms within transferTimeout that the lock is ours.
func (m *maintainer) confirmed(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	return m.hold.Confirm(ctx, m.hold.Now()) == nil
}

// handOver transfers the lock while this process serves. With StopFirst it only ends the hold, and conclude transfers the lock.
// A write without an answer may have been committed, so it ends the hold too. If that write was not committed, the next Acquire
// finds the lock still under our session.
func (m *maintainer) handOver(ctx context.Context, record kv.Record, written writeID, reason error) writeResult {
	if m.stopsFirst() {
		return writeResult{end: new(deferTransfer(record, reason))}
	}
	end := transferredBy(record, reason)
	began := time.Now()
	log := m.key.log
	index, err := m.key.transfer(ctx, record, written)
	switch {
	case errors.Is(err, consul.ErrConflict), errors.Is(err, consul.ErrUnsent):
		log.Warn("could not transfer the lock", "to", record.Node, "error", err)
		return writeResult{refused: true}
	case err != nil && m.hold.Ended().Kind != Transferred: // if the hold has ended as Transferred, the watch has confirmed the write
		log.Warn("transferring the lock, but Consul did not confirm it", "to", record.Node, "error", err)
		end.Reason = fmt.Errorf("transfer to %s not confirmed by Consul: %w", record.Node, reason)
	default:
		log.Info("lock transferred", "to", record.Node, "commit", time.Since(began).Round(10*time.Microsecond).String(), "reason", reason)
	}
	return writeResult{index: index, end: &end}
}

// pendingTransfer is a transfer that waits for its delay. It belongs to one goroutine.
type pendingTransfer struct {
	kv.Transfer
	since time.Time
	timer *time.Timer // runs while there is a transfer that is not due
	due   bool        // the delay is over
}

// update starts, restarts or stops the wait for a transfer's delay. t is the transfer that the keys in Consul ask for now, and
// has no Reason if the lock should stay.
func (p *pendingTransfer) update(t kv.Transfer) {
	switch {
	case t.Reason == nil:
		p.timer.Stop()
		p.due = false
	case !t.Equal(p.Transfer):
		p.since = time.Now()
		p.due = p.due && t.Delay == 0
		// If a transfer was due and the new one has no delay, only the successor has changed, and no new wait begins.
		if !p.due {
			p.timer.Reset(t.Delay)
		}
	case t.Delay != p.Delay:
		left := t.Delay - time.Since(p.since)
		p.due = p.due && left <= 0
		if !p.due {
			p.timer.Reset(left)
		}
	}
	p.Transfer = t
}

func (p *pendingTransfer) left() time.Duration { return p.Delay - time.Since(p.since) }

func stoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}
