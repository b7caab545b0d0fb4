package consul

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// A class is a kind of request. Each class has its own queue for slots.
type class int

const (
	common   class = iota // writes and single reads
	stealing              // transactions that steal locks from dead hosts
	classes
)

const (
	// TakeTry is the deadline of one transaction that steals locks. A healthy Consul
	// commits it within a tenth of that, also on a busy host.
	TakeTry = 250 * time.Millisecond
	// gatherTime is how long a steal waits for others to share its transaction. The goroutines of a hundred locks
	// whose owner has died wake within a millisecond or so.
	gatherTime = 2 * time.Millisecond
)

// errPreempted ends a request whose slot a steal needs. The request's write may have been committed.
var errPreempted = errors.New("canceled for a transaction that steals locks from a dead host")

// slots are the connections that writes and single reads share. The watch, the renewals and the check have connections of their
// own. It is safe for concurrent use.
//
// A steal must never wait long for another request. The dead host is often Consul's leader, and requests to it hang until their
// deadline, perhaps in both slots, while a new leader is ready. A connection only for steals would exceed maxConns. So these
// rules apply:
//
//   - Each class gets a slot as soon as it needs one, and the second slot too while the other class
//     is idle. So repeated steals do not starve other writes either.
//   - A steal occupies its slot for [TakeTry] at most. An agent or server without a leader holds a
//     request, and retries at intervals that grow to seconds; a new request finds the leader sooner.
//   - If other requests have both slots, the older one is canceled once it is TakeTry old. A healthy
//     Consul has answered by then. Its sender sees a lost answer, and reads the key back.
//
// So a steal waits for other requests only once, and for TakeTry at most.
type slots struct {
	parent context.Context // the parent of each slot's context

	mu           sync.Mutex // guards all following fields
	waiting      [classes][]*slotRequest
	used         [classes][]*slot // the oldest first
	gathered     bool             // gatherTime has passed for the waiting steals
	preemptTimer *time.Timer      // calls assign when a slot may be preempted; nil until needed
}

// slot is the right to one connection. It must be freed.
type slot struct {
	class class
	ctx   context.Context // ends when the slot is freed or preempted
	end   context.CancelCauseFunc
	since time.Time
}

// slotRequest is a place in the queue for a slot.
type slotRequest struct {
	class   class
	granted chan *slot // receives the slot; buffered, so that granting never blocks
}

// enter joins the queue. The caller must either receive the slot and free it later, or call leave.
func (s *slots) enter(c class) *slotRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &slotRequest{c, make(chan *slot, 1)}
	s.waiting[c] = append(s.waiting[c], w)
	if c == stealing && len(s.waiting[c]) == 1 {
		s.gathered = false
		time.AfterFunc(gatherTime, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.gathered = true
			s.assign()
		})
	}
	s.assign()
	return w
}

// leave ends the wait, and frees a slot that was granted but not received.
func (s *slots) leave(w *slotRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.waiting[w.class], w); i >= 0 {
		s.waiting[w.class] = slices.Delete(s.waiting[w.class], i, i+1)
	}
	select {
	case unused := <-w.granted:
		s.remove(unused)
	default:
	}
	s.assign() // a slot may have been reserved for this class
}

func (s *slots) free(used *slot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(used)
	s.assign()
}

// remove ends a slot, and takes it off the list of slots in use. The caller holds mu.
func (s *slots) remove(used *slot) {
	used.end(nil)
	s.used[used.class] = slices.DeleteFunc(s.used[used.class], func(o *slot) bool { return o == used })
}

// assign grants the slots that are free. The caller holds mu.
func (s *slots) assign() {
	for len(s.used[common])+len(s.used[stealing]) < maxWrites {
		c, ok := s.next()
		if !ok {
			return
		}
		w := s.waiting[c][0]
		s.waiting[c] = slices.Delete(s.waiting[c], 0, 1)
		granted := &slot{class: c, since: time.Now()}
		granted.ctx, granted.end = context.WithCancelCause(s.parent)
		s.used[c] = append(s.used[c], granted)
		w.granted <- granted
	}
	s.preempt()
}

// next returns the class that gets the next free slot, or false if no class is to get it yet. The caller holds mu.
func (s *slots) next() (class, bool) {
	steals := len(s.waiting[stealing]) > 0
	others := len(s.waiting[common]) > 0
	switch {
	case steals && s.gathered && (len(s.used[stealing]) == 0 || !others):
		return stealing, true
	case others && (len(s.used[common]) == 0 || !steals):
		return common, true
	}
	return 0, false
}

// preempt cancels the oldest request if steals would have to wait for it. The caller
// holds mu.
func (s *slots) preempt() {
	if len(s.waiting[stealing]) == 0 || len(s.used[common]) < maxWrites {
		return
	}
	oldest := s.used[common][0]
	left := TakeTry - time.Since(oldest.since)
	switch {
	case left <= 0:
		oldest.end(errPreempted)
	case s.preemptTimer == nil:
		s.preemptTimer = time.AfterFunc(left, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.assign()
		})
	default:
		s.preemptTimer.Reset(left)
	}
}
