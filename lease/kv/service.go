package kv

import (
	"maps"
	"slices"
	"time"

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
	if r.GivenBack != nil || (r.State == RecordReleased && cause.Cause(r.Cause) == cause.ServiceLeft) {
		return ""
	}
	return r.Service
}

// GiveBack returns the record of a free lock after service has left node, and whether it differs from r.
func (r Record) GiveBack(service, node string, at *time.Time) (_ Record, changed bool) {
	if service == "" || r.LastService() != service || r.mayRunBeside(node) {
		return r, false
	}
	r.GivenBack = at
	return r, true
}

// mayRunBeside reports whether the record of a free lock points to a host other than node whose agent has stopped or died. The
// service may still run there.
func (r Record) mayRunBeside(node string) bool {
	r = r.Orphaned()
	if r.Node == node { // the successor of an unfinished handover may have stopped; if its service has left, it notes that itself
		return r.State == RecordHeld && r.At == nil && !r.crashed()
	}
	ended := []cause.Cause{cause.Stop, cause.Restart, cause.Failure, cause.DeadProcess, cause.DeadHost}
	return r.crashed() || slices.Contains(ended, cause.Cause(r.Cause))
}

// unwanted reports whether a lock is left over from a service that has given it back. While the agent of its last owner is
// away, only the record can tell that: the service may still run there, and then its address is down.
func (s *State) unwanted(name string) bool {
	r := s.Locks[name].Record
	if r.Service == "" || !s.unconfigured(name) {
		return false
	}
	_, wouldAsk := s.Members[r.Node]
	withdrawn := cause.Cause(r.Cause) == cause.Reload // no pool grants it any more
	return r.LastService() == "" || (r.State == RecordReleased && (wouldAsk || withdrawn))
}
