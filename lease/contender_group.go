package lease

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The locks of a group read the same keys, so they usually decide to move at the same moment. Two events are not in the keys:
// that a release request was accepted, which deletes it, and that a transfer's delay has ended. The first lock that sees such
// an event tells the others, or they would stay behind.

const (
	// acceptTimeout limits the deletion of a release request.
	acceptTimeout = transferTimeout
	// acceptBatch is how many release requests of a group fit into one transaction.
	acceptBatch = 64
)

// groupState is what a held lock shares with the other locks of its group.
type groupState struct {
	served   bool        // the address is bound, so withGroup was called
	accepted *acceptance // nil: no release request is accepted
	due      kv.Transfer // the transfer whose delay has ended for a lock of the group
}

// acceptance is the deletion of a release request, which one lock does for its whole group.
type acceptance struct {
	request kv.ReleaseRequest
	done    chan struct{}
	ok      bool // set before done is closed
}

// eachOfGroup calls f for every held lock that is placed with c, including c, and wakes it. The caller
// holds the mutex of contenders.
func (c *Contender) eachOfGroup(s *kv.State, f func(*groupState)) {
	for _, name := range s.Together(c.lock.Name) {
		if other := c.process.contenders.byName[name]; other != nil && other.held {
			f(&other.group)
			other.news.Set()
		}
	}
}

// withGroup adjusts next, the transfer that the keys ask for, so that a served lock moves with its group. A release request
// that the group has accepted replaces next. If another lock has already waited out the delay of next, this one need not.
func (c *Contender) withGroup(s *kv.State, next kv.Transfer) kv.Transfer {
	c.process.contenders.mu.Lock()
	defer c.process.contenders.mu.Unlock()
	f := &c.group
	f.served = true
	if f.accepted != nil {
		if requested := s.Requested(c.lock.Name, c.process.Node(), f.accepted.request); requested.Reason != nil {
			return requested
		}
		f.accepted = nil
	}
	if !next.Equal(f.due) {
		f.due = kv.Transfer{}
		return next
	}
	next.Delay = min(next.Delay, time.Nanosecond) // not 0, so that transferPending still confirms the lock first
	return next
}

// endGroupDelay ends the delay of a transfer for the whole group, whose locks may have begun to wait at different times. It
// returns false for a preemption while an address of the group is not bound yet. That lock cannot be transferred, so the
// others would leave without it, and then come back to it.
func (c *Contender) endGroupDelay(s *kv.State, due kv.Transfer) bool {
	all := &c.process.contenders
	all.mu.Lock()
	defer all.mu.Unlock()
	if due.Delay == 0 || due.Equal(c.group.due) {
		return true
	}
	if errors.Is(due.Reason, kv.ErrPreempted) && slices.ContainsFunc(s.Together(c.lock.Name), func(name string) bool {
		other := all.byName[name]
		return other != nil && other.held && !other.group.served
	}) {
		return false
	}
	c.eachOfGroup(s, func(f *groupState) { f.due = due })
	return true
}

// forgetRequest forgets an accepted request whose transfer has failed, because a request takes effect at most once.
func (c *Contender) forgetRequest() {
	c.process.contenders.mu.Lock()
	defer c.process.contenders.mu.Unlock()
	c.group.accepted = nil
}

// accept deletes the release request at index, so that it is carried out once. It returns false if the request was
// withdrawn or changed, or if Consul does not confirm the deletion: the operator may have given up by now.
func (c *Contender) accept(ctx context.Context, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	v, _ := c.process.latest.Get()
	if v.State == nil {
		return false
	}
	a, requests := c.joinAcceptance(v.State, index)
	if a == nil {
		return false
	}
	if requests != nil {
		c.endAcceptance(v.State, a, c.deleteRequests(ctx, v.State, requests))
		return a.ok
	}
	select {
	case <-a.done:
		return a.ok
	case <-ctx.Done():
		return false
	}
}

// deleteRequests deletes the release requests of these locks as s shows them, and reports whether Consul has confirmed
// it.
func (c *Contender) deleteRequests(ctx context.Context, s *kv.State, locks []string) bool {
	var ops []consul.Op
	for _, name := range locks[:min(len(locks), acceptBatch)] {
		key := c.process.keys.Release(name)
		ops = append(ops, consul.Unchanged(key, s.Requests[name].Index), consul.Delete(key))
	}
	_, err := c.process.commit(ctx, ops...)
	if err != nil && !errors.Is(err, consul.ErrConflict) {
		c.log.Warn("could not accept the release request", "error", err)
	}
	return err == nil
}

// joinAcceptance returns the acceptance of the lock's group. If there is none, it begins one for the
// request at index, and returns the locks whose requests the caller must delete before it calls
// endAcceptance. It returns nil if s does not have that request any more.
func (c *Contender) joinAcceptance(s *kv.State, index uint64) (a *acceptance, requests []string) {
	c.process.contenders.mu.Lock()
	defer c.process.contenders.mu.Unlock()
	a = c.group.accepted
	if a != nil {
		return a, nil
	}
	requests = s.RequestsOf(c.lock.Name, c.process.Node())
	if len(requests) == 0 || s.Requests[requests[0]].Index != index {
		return nil, nil
	}
	a = &acceptance{request: s.Requests[requests[0]], done: make(chan struct{})}
	c.eachOfGroup(s, func(f *groupState) { f.accepted = a })
	return a, requests
}

// endAcceptance tells the group whether Consul has confirmed the deletion.
func (c *Contender) endAcceptance(s *kv.State, a *acceptance, ok bool) {
	c.process.contenders.mu.Lock()
	defer c.process.contenders.mu.Unlock()
	a.ok = ok
	close(a.done)
	c.eachOfGroup(s, func(f *groupState) {
		if !ok && f.accepted == a {
			f.accepted = nil
		}
	})
}
