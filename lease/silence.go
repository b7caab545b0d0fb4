package lease

import (
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// maxKeepers limits the silent owners that a record names beyond their lifetime: a host may be gone for ever.
const maxKeepers = 4

// silentOwners are the previous owners that did not answer when this process bound the address. It is safe for
// concurrent use.
type silentOwners struct {
	process *Keeper
	began   uint64 // the index of the State in which the lock was acquired

	mu     sync.Mutex // guards all following fields
	owners state.PreviousOwners
	until  time.Duration // when their kernels remove the address, on the Keeper's clock
}

func (s *silentOwners) set(owners []state.Before, lasts time.Duration) {
	until := s.process.now() + lasts
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners, s.until = state.PreviousOwners{Silent: owners}.Without(s.process.Node()), until
}

// get returns those that may still have the address, and how much longer its lifetime lasts there. After that only
// keepers count, until they have rejoined.
func (s *silentOwners) get() (state.PreviousOwners, time.Duration) {
	now := s.process.now()
	v, _ := s.process.latest.Get()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now < s.until {
		return s.owners, s.until - now
	}
	var keepers []state.Before
	for _, b := range s.owners.Silent {
		if b.Keep != "" && len(keepers) < maxKeepers && !s.rejoined(v.State, b.Node) {
			b.Lapsed = true
			keepers = append(keepers, b)
		}
	}
	s.owners = state.PreviousOwners{Silent: keepers}
	return s.owners, 0
}

// rejoined reports whether a node has written its member key since this hold began. It then knows that the lock
// is another's.
func (s *silentOwners) rejoined(v *state.State, node string) bool {
	if v == nil {
		return false
	}
	member := v.Unheard(node)
	return member != nil && member.Member > s.began
}
