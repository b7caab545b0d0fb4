package lease

import (
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// maxKeepers limits how many silent keepers a record names. They have no deadline, so dead hosts would pile up.
const maxKeepers = 4

// silentOwners are the previous owners that did not answer when this process bound the address. It is safe for
// concurrent use.
type silentOwners struct {
	process *Process
	began   uint64 // the index of the State in which the lock was acquired

	mu     sync.Mutex // guards all following fields
	owners kv.PreviousOwners
	since  time.Duration // on the Process's clock
	lasts  time.Duration // until their kernels remove an address that no process refreshes
}

func (s *silentOwners) set(owners []kv.Before, lasts time.Duration) {
	now := s.process.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners, s.since, s.lasts = kv.PreviousOwners{Silent: owners}.Without(s.process.Node()), now, lasts
}

// get returns the owners that may still have the address, and when that changes, or 0. Once the address's lifetime has passed,
// only a running process can have it. Such a process stops when it reaches Consul again, or else at the end of its TTL. A
// keeper does not stop at its TTL.
func (s *silentOwners) get() (_ kv.PreviousOwners, again time.Duration) {
	now := s.process.now()
	v, _ := s.process.latest.Get()
	s.mu.Lock()
	defer s.mu.Unlock()
	age := now - s.since
	if age < s.lasts {
		return s.owners, s.lasts - age
	}
	var running []kv.Before
	keepers := 0
	for _, b := range s.owners.Silent {
		switch left := b.OwnerTTL(s.process.cfg.SessionTTL) - age; {
		case b.Node == "", s.rejoined(v.State, b.Node):
			continue
		case b.Keep != "" && keepers < maxKeepers:
			keepers++
		case left > 0:
			again = max(again, left)
		default:
			continue
		}
		b.Lapsed = true
		running = append(running, b)
	}
	s.owners = kv.PreviousOwners{Silent: running}
	return s.owners, again
}

// rejoined reports whether a node has written its member key since this hold began, and so knows that it has lost the lock.
func (s *silentOwners) rejoined(v *kv.State, node string) bool {
	if v == nil {
		return false
	}
	member := v.Unheard(node)
	return member != nil && member.Member > s.began
}
