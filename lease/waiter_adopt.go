package lease

import (
	"github.com/consul-vip/consul-vip/lease/kv"
)

// holdAdopted returns a hold if the previous process held the lock, and otherwise nil. It ignores eligibility, which only
// decides who may acquire a lock.
func (w *waiter) holdAdopted(terms *Terms) *maintainer {
	from, ok := w.process.contenders.adoptedLock(w.lock.Name)
	if !ok {
		return nil
	}
	l := from.keys.Locks[w.lock.Name]
	w.remember(l)
	m := w.newHold(from.keys, from.session, unlessRestored(from.keys.State, l.Record, l.Index), terms)
	m.key.written.index, m.hold.Inherited = l.Index, true
	m.hold.Busy = from.keys.Busy(w.lock.Name, w.process.Node())
	m.hold.known.Set(from.keys.proved)
	if continues(l, &w.lock) {
		m.hold.Continued, m.hold.silent.began = true, l.Index
		m.records.current, m.records.committed = l.Record, true
		m.records.current.Version = w.process.cfg.Version
	}
	return m
}

// continues reports whether the previous process had finished its takeover of the lock l, with the settings that apply now.
func continues(l kv.Lock, want *Lock) bool {
	r := l.Record
	return r.State == kv.RecordHeld && r.Session == l.Session && r.At == nil && len(r.Before) == 0 &&
		r.Unbound == want.Unbound && r.Service == want.Service
}
