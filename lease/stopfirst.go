package lease

import (
	"context"

	"github.com/consul-vip/consul-vip/lease/state"
)

// deferredTransfer is a transfer that is committed after the hold's function has returned: see [Config.StopFirst].
type deferredTransfer struct {
	to     state.Candidate
	reason error
}

// stopsFirst reports whether the lock is transferred only after this process has stopped serving.
func (h *Held) stopsFirst() bool {
	lock, _ := h.contender.wanted.Get()
	return h.keeper.cfg.StopFirst && !lock.Unbound
}

// successorTimeout is how long a successor's host has to answer. It leaves half of a stop's transferTimeout.
const successorTimeout = transferTimeout / 2

// successorSilent reports whether a transfer that stops first would go to a dead host. Taking the lock back afterwards
// would be no faster than Consul, because the next owner would need a proof of release.
func (h *Held) successorSilent(ctx context.Context, to state.Candidate) bool {
	lock, _ := h.contender.wanted.Get()
	if !h.stopsFirst() || lock.MemberAnswers == nil || to.Node == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	if lock.MemberAnswers(ctx, to.Node) {
		return false
	}
	h.log.Warn("could not transfer the lock", "to", to.Node, "error", "its host does not answer")
	return true
}

// deferTransfer returns the end of a hold whose lock is still to be transferred to the successor in record.
func deferTransfer(record state.Record, reason error) End {
	record.At = wallClock()
	end := transferredBy(record, reason)
	end.deferred = &deferredTransfer{state.Candidate{Node: record.Node, Session: record.Session}, reason}
	return end
}

// commitDeferred transfers the lock, also during a stop. It releases the lock if that fails, or the address may still
// be in use here.
func (h *Held) commitDeferred(ctx context.Context, d *deferredTransfer, left Left) {
	if !left.clean() || !h.transferEndedTo(context.WithoutCancel(ctx), d.to, d.reason) {
		h.release(ctx, d.reason, left)
	}
}
