package lease

import (
	"context"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Free releases a lock in the place of a holder that no longer serves but cannot reach Consul, unless the key has changed
// since index. The record still names the holder, so the next owner needs a proof of release. It also marks the holder as
// unheard, because its member key is out of date too. Free makes one attempt, and logs a success.
//
// The write requires our own session to be alive. If it is this host that is cut off, every holder seems silent, and a write
// that arrives after the network has healed would free the lock of a healthy owner.
func (p *Process) Free(ctx context.Context, name string, index uint64, reason error) {
	v, _ := p.State()
	own, _ := p.session.Get()
	if v == nil || own == nil {
		return
	}
	l := v.Locks[name]
	if l.Index != index || l.Session == "" || l.Record.Session != l.Session {
		return
	}
	if r := l.Record; r.State == kv.RecordHandover && r.From == r.Node { // the holder took the lock back, so it does reach Consul
		return
	}
	record := l.Record.Orphaned()
	record.At, record.Unheard = wallClock(), v.Unheard(record.Node)
	record.Explain(reason)
	ops := append(p.moveLock(name, index, l.Session, "", record), consul.HeldBy(p.keys.Member(p.Node()), own.id))
	if _, err := p.commit(ctx, ops...); err != nil {
		p.log.Debug("lock not freed", "vip", name, "error", err)
		return
	}
	p.log.Warn("lock freed for a holder that does not reach Consul", "vip", name, "node", record.Node, "reason", reason)
}
