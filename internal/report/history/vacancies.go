package history

import (
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// vacancies notes, on this host's clock, when each lock has lost its owner. A record has that time only on the
// owner's clock.
type vacancies map[string]vacancy // by address

// vacancy is the last other owner that a lock was seen with.
type vacancy struct {
	owner string
	since time.Time // zero while it has the lock
}

// observe takes the latest keys. self is this host.
func (v vacancies) observe(keys *state.State, self string, now time.Time) {
	for name, l := range keys.Locks {
		if owner := ownerOf(l); owner != "" && owner != self {
			v[name] = vacancy{owner: owner}
		}
	}
	for name := range v {
		v.check(keys, name, now)
	}
}

func (v vacancies) check(keys *state.State, name string, now time.Time) {
	if known, ok := v[name]; ok && known.since.IsZero() && ownerOf(keys.Locks[name]) != known.owner {
		v[name] = vacancy{known.owner, now}
	}
}

// end returns since when a lock has been without an owner, or zero if this host has not seen it lose that owner.
func (v vacancies) end(keys *state.State, addr netip.Addr, owner string, now time.Time) time.Time {
	name := addr.String()
	v.check(keys, name, now) // observe may not have had these keys yet
	known := v[name]
	delete(v, name)
	if known.owner != owner {
		return time.Time{}
	}
	return known.since
}

// ownerOf returns the node that may serve under a lock, or an empty string.
func ownerOf(l state.Lock) string {
	switch r := l.Record; {
	case l.Session == "" || r.At != nil:
		return ""
	case r.State == state.RecordHandover:
		return r.From
	default:
		return r.Node
	}
}
