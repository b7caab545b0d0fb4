package lease

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

const (
	// transferTimeout leaves the rest of a stop's four seconds to a release.
	transferTimeout = time.Second
	// transfersPerTimeout fill three transactions, which even an overloaded Consul commits within transferTimeout.
	transfersPerTimeout = 100
	// retryDelay is the pause after a transfer that did not work.
	retryDelay = time.Second
)

// transferTime is how long a transfer may take. All locks may leave at once, and queue for transactions.
func (k *Keeper) transferTime() time.Duration {
	return time.Duration(max(k.contenders.holding()-1, 0)/transfersPerTimeout+1) * transferTimeout
}

// pendingTransfer is a transfer that waits for its delay. It belongs to one
// goroutine.
type pendingTransfer struct {
	state.Transfer
	since time.Time
	timer *time.Timer // runs while there is a transfer that is not ripe
	ripe  bool        // the delay is over
}

func newPendingTransfer() *pendingTransfer {
	return &pendingTransfer{timer: stoppedTimer()}
}

func stoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}

// consider starts, restarts or stops the wait.
func (p *pendingTransfer) consider(t state.Transfer) {
	switch {
	case t.Reason == nil:
		p.timer.Stop()
		p.ripe = false
	case !t.Equal(p.Transfer):
		p.since = time.Now()
		if p.ripe = p.ripe && t.Delay == 0; !p.ripe { // else only the successor is another one
			p.timer.Reset(t.Delay)
		}
	case t.Delay != p.Delay:
		left := t.Delay - time.Since(p.since)
		if p.ripe = p.ripe && left <= 0; !p.ripe {
			p.timer.Reset(left)
		}
	}
	p.Transfer = t
}

// left is how much of the delay is left.
func (p *pendingTransfer) left() time.Duration { return p.Delay - time.Since(p.since) }

// successor is the member to transfer the lock to, if it is served and there is one.
func (h *Held) successor(v observed) (to state.Candidate, ok bool) {
	if v.State == nil || !h.isBound() {
		return state.Candidate{}, false
	}
	return v.Successor(h.contender.name, h.keeper.Node())
}

// transferEnded transfers the lock after this process has stopped serving for the
// reason. The successor does not wait for a frame, because the record tells it. It
// returns false where there is no successor or it did not work, so that the lock is
// still to be released.
func (h *Held) transferEnded(ctx context.Context, reason error) bool {
	v, _ := h.keeper.latest.Get()
	to, ok := h.successor(v)
	return ok && ctx.Err() == nil && h.transferEndedTo(ctx, to, reason)
}

// transferEndedTo is transferEnded to a given successor.
func (h *Held) transferEndedTo(ctx context.Context, to state.Candidate, reason error) bool {
	record := h.endedRecord(to, reason)
	ctx, cancel := context.WithTimeout(ctx, h.keeper.transferTime())
	defer cancel()
	index, err := h.keeper.consul.Commit(ctx, h.transferOps(record, h.written)...)
	if err != nil {
		h.log.Warn("could not transfer the lock", "to", to.Node, "error", err)
		return false
	}
	h.written.index = index
	h.log.Info("lock transferred", "to", to.Node, "reason", reason)
	return true
}

// transferOps are the operations that make the lock, as it was last written, the
// successor's that the record names.
func (h *Held) transferOps(record state.Record, written mark) []consul.Op {
	key, value := h.keeper.keys.Lock(h.contender.name), record.Encode()
	return []consul.Op{
		consul.Unchanged(key, written.index),
		consul.Release(key, value, h.session.id),
		consul.Acquire(key, value, record.Session),
	}
}

// handoverRecord transfers the lock while this process serves. It names an unknown silent host
// too, because that delays no successor that is ready in time.
func (h *Held) handoverRecord(to state.Candidate, reason error) state.Record {
	lock, _ := h.contender.wanted.Get()
	silent, _ := h.stillSilent()
	record := h.record.Next(state.Record{
		State: state.RecordHandover, From: h.keeper.Node(), Node: to.Node, Owner: lock.Owner, Session: to.Session,
		TTL: h.keeper.cfg.SessionTTL.String(), Version: h.keeper.cfg.Version, Nonce: newNonce(), Reason: reason.Error(),
	}, silent)
	record.Contested, record.Keep = h.contender.stranger.recall(h.keeper.now()), h.record.Keep
	return record
}

// endedRecord transfers the lock after this process has unbound the address.
func (h *Held) endedRecord(to state.Candidate, reason error) state.Record {
	record := h.handoverRecord(to, reason)
	record.At = wallClock()
	return record.Next(record, h.previousOwners())
}

// newNonce draws the nonce of a handover.
func newNonce() string {
	var b [6]byte
	_, _ = rand.Read(b[:]) // it never fails
	return hex.EncodeToString(b[:])
}
