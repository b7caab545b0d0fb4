package lease

import (
	"github.com/consul-vip/consul-vip/lease/state"
)

// inherit returns the lock if the previous process held it, and otherwise nil. Eligibility does not count, as during a hold.
func (w *waiter) inherit(lock *Lock) *tenure {
	from, ok := w.process.contenders.inheritanceOf(w.name)
	if !ok {
		return nil
	}
	l := from.keys.Locks[w.name]
	w.remember(l)
	t := w.newTenure(from.keys, from.session, unlessRestored(from.keys.State, l.Record, l.Index), lock)
	t.key.written.index, t.h.Inherited = l.Index, true
	t.h.known.Set(from.keys.proved)
	if continues(l, lock) {
		t.h.Continued, t.h.silent.began = true, l.Index
		t.records.current, t.records.committed = l.Record, true
		t.records.current.Version = w.process.cfg.Version
	}
	return t
}

// continues reports whether the record of an inherited lock is that of a finished takeover, for what is wanted now.
func continues(l state.Lock, want *Lock) bool {
	r := l.Record
	return r.State == state.RecordHeld && r.Session == l.Session && r.At == nil && len(r.Before) == 0 &&
		r.Unbound == want.Unbound && r.Service == want.Service
}
