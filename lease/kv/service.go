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
	Service string // the service for which the member wants the lock; empty if its configuration names the lock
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

// Service returns the service that a lock is for, or an empty string. For a held lock it is the holder's service, and otherwise
// a service for which members want the lock. Of several wanted services, the last holder's service goes first, and then the
// first by name.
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

// LastService returns the service for which a lock was held last. It is empty if the service has given the lock back.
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
	// If node has begun a handover that did not finish, the successor's agent may have stopped while the service still runs on
	// its host. If the service has left the successor, the successor gives the lock back itself.
	if r.Node == node {
		return r.State == RecordHeld && r.At == nil && !r.crashed()
	}
	ended := []cause.Cause{cause.Stop, cause.Restart, cause.Failure, cause.DeadProcess, cause.DeadHost}
	return r.crashed() || slices.Contains(ended, cause.Cause(r.Cause))
}

// unwanted reports whether a lock is left over from a service that has given it back. While the agent of the lock's last owner
// is away, only the record can show that the service has left. The service may still run on that host, and its address is down
// in that case.
func (s *State) unwanted(name string) bool {
	r := s.Locks[name].Record
	if r.Service == "" || !s.unconfigured(name) {
		return false
	}
	_, wouldAsk := s.Members[r.Node]
	withdrawn := cause.Cause(r.Cause) == cause.Reload // no pool grants the address any more
	return r.LastService() == "" || (r.State == RecordReleased && (wouldAsk || withdrawn))
}
