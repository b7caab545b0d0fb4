package state

import (
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// ErrServiceLeft is the reason for a release after which any service may have the lock.
var ErrServiceLeft = cause.ServiceLeft.Errorf("its service has left this node")

// Interest says that a member wants a lock, whether it can take the lock now or not.
type Interest struct {
	Node    string
	Service string // for which it wants the lock; empty: its configuration names the lock
}

// Interests returns the members that want a lock, ordered by node. Callers must not change the slice.
func (s *State) Interests(name string) []Interest { return s.interests()[name] }

func newInterests(members map[string]Member) map[string][]Interest {
	all := map[string][]Interest{}
	for _, node := range slices.Sorted(maps.Keys(members)) {
		m := members[node]
		services := byLock(m.Services)
		for name := range m.VIPs {
			all[name] = append(all[name], Interest{node, services[name]})
		}
		for name := range byLock(m.Ineligible) {
			all[name] = append(all[name], Interest{node, services[name]})
		}
	}
	return all
}

// Service returns the service that a lock is for: that of its holder, or else the one for which members want
// it. Of several, the last holder's goes first, and then the first by name. It is empty if there is none.
func (s *State) Service(name string) (service string) {
	last := s.Locks[name].Record.Service
	if status, _ := s.Owner(name); status == StatusHeld {
		return last
	}
	for _, i := range s.Interests(name) {
		switch {
		case i.Service == "":
		case i.Service == last:
			return last
		case service == "" || i.Service < service:
			service = i.Service
		}
	}
	return service
}

// LastService returns the service for which a lock was held last, unless that has left.
func (r Record) LastService() string {
	if r.State == RecordReleased && r.Reason == ErrServiceLeft.Error() {
		return ""
	}
	return r.Service
}

// unwanted reports whether a lock is left over from a service: it was released, and no member wants it any more. It is false
// if there are no members at all, because the service may then still want the address.
func (s *State) unwanted(name string) bool {
	l := s.Locks[name]
	return l.Record.Service != "" && l.Session == "" && l.Record.State == RecordReleased &&
		len(s.Members) > 0 && !s.Filtered && len(s.Interests(name)) == 0
}
