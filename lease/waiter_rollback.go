package lease

import (
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// rollback remembers the owners that a restored snapshot has erased from a key. Such an owner serves until it reads the
// restored keys. If we forgot its name, it would get only broadcast probes, which a switch may drop.
type rollback struct {
	restored kv.Record
	erased   []kv.Before
}

// see compares the key l with last, the record seen before. Erased owners are remembered until a new record is written.
func (r *rollback) see(v *kv.State, l kv.Lock, last kv.Record) {
	switch {
	case len(r.erased) > 0 && l.Record.Same(r.restored):
	case l.Index != 0 && l.Index <= v.Restored:
		*r = rollback{l.Record, last.Orphaned().PreviousOwners().Without("").All()}
	default:
		*r = rollback{}
	}
}

// addTo returns a record that names the erased owners too.
func (r *rollback) addTo(record kv.Record) kv.Record {
	for _, owner := range r.erased {
		named := record.Orphaned().PreviousOwners().All()
		if !slices.ContainsFunc(named, func(b kv.Before) bool { return b.Node == owner.Node }) {
			record.Before = append(slices.Clip(record.Before), owner)
		}
	}
	return record
}
