package lease

import (
	"github.com/consul-vip/consul-vip/lease/kv"
)

// holdAdopted returns a hold if the previous process held the lock, and otherwise nil. It ignores eligibility, which only
// decides who may acquire a lock.
func (w *waiter) holdAdopted(lock *Lock) *holdLoop {
	from, ok := w.process.contenders.adoptedLock(w.name)
	if !ok {
		return nil
	}
	l := from.keys.Locks[w.name]
	w.remember(l)
	h := w.newHold(from.keys, from.session, unlessRestored(from.keys.State, l.Record, l.Index), lock)
	h.key.written.index, h.held.Inherited = l.Index, true
	h.held.Busy = from.keys.Busy(w.name, w.process.Node())
	h.held.known.Set(from.keys.proved)
	if continues(l, lock) {
		h.held.Continued, h.held.silent.began = true, l.Index
		h.records.current, h.records.committed = l.Record, true
		h.records.current.Version = w.process.cfg.Version
	}
	return h
}

// continues reports whether the previous process had finished its takeover of the lock l, with the settings that apply now.
func continues(l kv.Lock, want *Lock) bool {
	r := l.Record
	return r.State == kv.RecordHeld && r.Session == l.Session && r.At == nil && len(r.Before) == 0 &&
		r.Unbound == want.Unbound && r.Service == want.Service
}
