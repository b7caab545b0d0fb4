package lease

import (
	"context"

	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/lease/state"
)

// Free releases a lock in the place of a holder that no longer serves but cannot reach Consul, unless the key has changed
// since index. The record still names the holder, so the next owner needs a proof of release. It also marks the holder as
// unheard, because its member key is out of date too. Free makes one attempt, and logs a success.
func (k *Keeper) Free(ctx context.Context, name string, index uint64, reason error) {
	v, _ := k.State()
	if v == nil {
		return
	}
	l := v.Locks[name]
	if l.Index != index || l.Session == "" || l.Record.Session != l.Session {
		return
	}
	if r := l.Record; r.State == state.RecordHandover && r.From == r.Node { // the holder has written that after it stopped
		return
	}
	record := l.Record.Orphaned()
	record.At, record.Unheard = wallClock(), v.Unheard(record.Node)
	record.Reason, record.Cause = reason.Error(), string(cause.Of(reason))
	if _, err := k.commit(ctx, k.moveLock(name, index, l.Session, "", record)...); err != nil {
		k.log.Debug("lock not freed", "vip", name, "error", err)
		return
	}
	k.log.Warn("lock freed for a holder that does not reach Consul", "vip", name, "node", record.Node, "reason", reason)
}
