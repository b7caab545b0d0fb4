package lease

import (
	"errors"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// The locks of a group read the same keys, and so each finds its own reason to move. Two reasons are not in
// the keys for long enough: a release request, which is deleted when it is accepted, and the end of a delay.
// The lock that meets one passes it to the others of its group.

// following is what a held lock shares with the other locks of its group.
type following struct {
	served   bool           // the address is bound, so follow was called
	accepted *acceptance    // nil: no release request is accepted
	ripe     state.Transfer // the transfer whose delay has ended for a lock of the group
}

// acceptance is the deletion of a release request, which one lock does for its whole group.
type acceptance struct {
	request state.ReleaseRequest
	done    chan struct{}
	ok      bool // set before done is closed
}

// eachOfGroup calls f for every held lock that is placed with c, including c, and wakes it. The caller
// holds the mutex of contenders.
func (c *Contender) eachOfGroup(s *state.State, f func(*following)) {
	for _, name := range s.Together(c.name) {
		if other := c.keeper.contenders.byName[name]; other != nil && other.held {
			f(&other.following)
			other.news.Set()
		}
	}
}

// follow returns the transfer that is due for a served lock: a request that its group has accepted, or else next,
// which the keys ask for. It drops the delay of next if another lock of the group has waited for it.
func (c *Contender) follow(s *state.State, next state.Transfer) state.Transfer {
	c.keeper.contenders.mu.Lock()
	defer c.keeper.contenders.mu.Unlock()
	f := &c.following
	f.served = true
	if f.accepted != nil {
		if requested := s.Requested(c.name, c.keeper.Node(), f.accepted.request); requested.Reason != nil {
			return requested
		}
		f.accepted = nil
	}
	if !next.Equal(f.ripe) {
		f.ripe = state.Transfer{}
		return next
	}
	next.Delay = min(next.Delay, time.Nanosecond) // not 0: it has waited, see carryOut
	return next
}

// lead ends the delay of a transfer for the whole group, whose locks may have begun to wait at different
// times. It returns false if a preemption has to wait for a lock that is not served yet: that one cannot be
// transferred, so the others would only gather here again.
func (c *Contender) lead(s *state.State, ripe state.Transfer) bool {
	all := &c.keeper.contenders
	all.mu.Lock()
	defer all.mu.Unlock()
	if ripe.Delay == 0 || ripe.Equal(c.following.ripe) {
		return true
	}
	if errors.Is(ripe.Reason, state.ErrPreempted) && slices.ContainsFunc(s.Together(c.name), func(name string) bool {
		other := all.byName[name]
		return other != nil && other.held && !other.following.served
	}) {
		return false
	}
	c.eachOfGroup(s, func(f *following) { f.ripe = ripe })
	return true
}

// stay forgets an accepted request whose transfer has failed, because a request takes effect at most once.
func (c *Contender) stay() {
	c.keeper.contenders.mu.Lock()
	defer c.keeper.contenders.mu.Unlock()
	c.following.accepted = nil
}

// joinAcceptance returns the acceptance of the lock's group. If there is none, it begins one for the
// request at index, and returns the locks whose requests the caller must delete before it calls
// endAcceptance. It returns nil if s does not have that request any more.
func (c *Contender) joinAcceptance(s *state.State, index uint64) (a *acceptance, requests []string) {
	c.keeper.contenders.mu.Lock()
	defer c.keeper.contenders.mu.Unlock()
	if a = c.following.accepted; a != nil {
		return a, nil
	}
	if requests = s.RequestsOf(c.name, c.keeper.Node()); len(requests) == 0 || s.Requests[requests[0]].Index != index {
		return nil, nil
	}
	a = &acceptance{request: s.Requests[requests[0]], done: make(chan struct{})}
	c.eachOfGroup(s, func(f *following) { f.accepted = a })
	return a, requests
}

// endAcceptance tells the group whether Consul has confirmed the deletion.
func (c *Contender) endAcceptance(s *state.State, a *acceptance, ok bool) {
	c.keeper.contenders.mu.Lock()
	defer c.keeper.contenders.mu.Unlock()
	a.ok = ok
	close(a.done)
	c.eachOfGroup(s, func(f *following) {
		if !ok && f.accepted == a {
			f.accepted = nil
		}
	})
}
