package lease

import (
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// contestedFor is how long after an encounter with a stranger another one counts as
// its continuation.
const contestedFor = 10 * time.Minute

// Tolerated reports that a stranger with this MAC has claimed the address, and that the hold continues. For ten
// minutes the record that ends the hold names the stranger, so that the next owner probes it.
func (h *Held) Tolerated(mac string) {
	h.contender.stranger.see(h.met(state.Contested{MAC: mac}, *wallClock()), h.keeper.now())
}

// sighting is when this process first saw what is known about a stranger. Its own clock
// counts, because the clocks of two hosts may differ. It is safe for concurrent use.
type sighting struct {
	mu        sync.Mutex // guards all following fields
	contested state.Contested
	at        time.Duration
}

// see notes what a record says at the time now, and returns it if it still counts.
func (s *sighting) see(contested *state.Contested, now time.Duration) *state.Contested {
	if contested == nil {
		return nil
	}
	s.mu.Lock()
	if s.contested != *contested {
		s.contested, s.at = *contested, now
	}
	s.mu.Unlock()
	return s.recall(now)
}

// recall returns what was seen last, if it still counts.
func (s *sighting) recall(now time.Duration) *state.Contested {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.contested == (state.Contested{}) || now-s.at >= contestedFor {
		return nil
	}
	c := s.contested
	return &c
}
