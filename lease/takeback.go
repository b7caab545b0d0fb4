package lease

import (
	"context"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// takeBackTimeout is what remains of a stop's four seconds after a transfer, the wait for ready and the cleanup.
const takeBackTimeout = 750 * time.Millisecond

// takeBack takes the lock from a successor that has shown no sign of life since the handover began. Consul would
// need seconds to notice its death, and no member checks a host that has never owned the address. The lock returns
// to this process, or is released if ctx has ended. If the write fails, Consul frees the lock later.
func (h *Held) takeBack(ctx context.Context, handover state.Record) {
	v, _ := h.keeper.latest.Get()
	l := v.Locks[h.contender.name]
	switch {
	case !h.written.shownBy(v.State): // the watch is late; the write fails if the successor has written
		l = state.Lock{Session: handover.Session, Index: h.written.index}
	case l.Session != handover.Session || !l.Record.Same(handover):
		return
	}
	record := h.takenBack(v.State, handover, ctx.Err() != nil)
	key, value := h.keeper.keys.Lock(h.contender.name), record.Encode()
	ops := []consul.Op{consul.Unchanged(key, l.Index), consul.Release(key, value, l.Session)}
	if record.Session != "" {
		ops = append(ops, consul.Acquire(key, value, record.Session))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackTimeout)
	defer cancel()
	index, err := h.keeper.consul.Commit(ctx, ops...)
	if err != nil {
		h.log.Warn("could not take the lock back", "from", handover.Node, "error", err)
		return
	}
	h.written = mark{v.History, index}
	h.log.Warn("lock taken back from a successor that does not answer", "node", handover.Node)
}

// takenBack is the record of a lock that is taken back. The successor may have received released and bound the
// address after all, so the next owner needs a proof of its release.
func (h *Held) takenBack(v *state.State, handover state.Record, stopping bool) state.Record {
	record := state.Record{
		State: state.RecordReleased, Node: h.keeper.Node(), At: wallClock(),
		Reason: fmt.Sprintf("its successor %s did not answer", handover.Node),
	}
	if !stopping { // as if the successor had returned it, so that a drained owner takes it too
		record.State, record.From, record.Hops = state.RecordHandover, h.keeper.Node(), 1
		record.Session, record.TTL, record.Version = h.session.id, handover.TTL, handover.Version
	}
	record = handover.Next(record, handover.Orphaned().PreviousOwners().Without(h.keeper.Node()))
	record.Unheard = v.Unheard(handover.Node)
	return record
}
