package lease

import (
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// longFree is how long a record says that its owner has left the address to nobody. After that, somebody may
// have given it to another machine. A clock that is wrong costs the next owner a probe, or leaves it out.
const longFree = 5 * time.Second

// asOfNow returns what the record of l still says. One that would spare the next owner a proof does so
// no more if it is old, or if a restored snapshot has brought it back: others may have had the lock since.
func asOfNow(v *state.State, l state.Lock) state.Record {
	r := l.Record
	spares := r.State == state.RecordReleased || r.State == state.RecordHandover
	old := r.At != nil && time.Since(*r.At) > longFree
	if spares && (old || l.Index <= v.Restored) {
		r.Unbound = true // which tells nothing either of who has the address
	}
	return r
}
