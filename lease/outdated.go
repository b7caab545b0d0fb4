package lease

import (
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// longFree is how long a record says that its owner has left the address to nobody. After that, somebody may
// have given it to another machine. A clock that is wrong costs the next owner a probe, or leaves it out.
const longFree = 5 * time.Second

// longVacant reports whether the owner of a record has left the address more than longFree ago.
func longVacant(r state.Record) bool {
	return r.Stopped() && r.At != nil && time.Since(*r.At) > longFree
}

// asOfNow returns what a record that was written at index still says. One that would spare the next owner a proof does so
// no more if a restored snapshot has brought it back: others may have had the lock since.
func asOfNow(v *state.State, r state.Record, index uint64) state.Record {
	spares := r.State == state.RecordReleased || r.State == state.RecordHandover
	if spares && index <= v.Restored {
		r.Unbound = true // which tells nothing either of who has the address
	}
	return r
}
