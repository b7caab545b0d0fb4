package lease

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Margin is the time between the hold deadline and the end of the session's TTL.
// The kernel removes an expired address up to a second late.
const Margin = time.Second

// A new member leaves free locks alone for joinWait, so that nodes that start together share the locks instead of
// the first taking all. Each member that joins meanwhile restarts the wait, up to joinWaitLimit.
const (
	joinWait      = time.Second
	joinWaitLimit = 5 * time.Second
)

// session is one Consul session, from its creation until it is lost. It is safe
// for concurrent use.
type session struct {
	id string
	// ctx ends with a cause that wraps ErrSessionLost the instant the session must
	// no longer be relied on.
	ctx  context.Context
	lose context.CancelCauseFunc
	ttl  time.Duration

	// Set only for an adopted session.
	adoptions []int64 // for the member key
	enrolled  writeID // the write that has counted the adoption

	// Times on the Process's clock.
	created         time.Duration // when the request to create it was sent
	joinWaitUntil   atomic.Int64  // a time.Duration: until then free locks are left alone
	holdDeadline    atomic.Int64  // a time.Duration: see deadline
	renewFailed     atomic.Int64  // a time.Duration: when a renewal last failed; 0: never
	blamePauseUntil atomic.Int64  // a time.Duration: a loss before then has End.Paused
}

// newSession returns a session whose creation was requested at the time sent.
func newSession(id string, ttl, sent time.Duration) *session {
	s := &session{id: id, created: sent, ttl: ttl}
	s.ctx, s.lose = context.WithCancelCause(context.Background())
	s.holdDeadline.Store(int64(sent + ttl - Margin))
	s.joinWaitUntil.Store(int64(sent + joinWait))
	return s
}

// joinWaitEnd is when the process stops leaving free locks alone.
func (s *session) joinWaitEnd() time.Duration { return time.Duration(s.joinWaitUntil.Load()) }

// extendJoinWait restarts the wait if a member has joined during it, so that all members begin to acquire at the same time.
func (s *session) extendJoinWait(before, after *kv.State, now time.Duration) {
	if before == nil || now >= s.joinWaitEnd() {
		return
	}
	for node := range after.Members {
		if _, known := before.Members[node]; !known {
			s.joinWaitUntil.Store(int64(min(now+joinWait, s.created+joinWaitLimit)))
			return
		}
	}
}

// renewed moves the hold deadline. The server counts the TTL from when it received
// the renewal, which is after it was sent. An answer that comes after the deadline
// revives nothing.
func (s *session) renewed(sent, now time.Duration) {
	if now < s.deadline() && s.ctx.Err() == nil {
		s.holdDeadline.Store(int64(sent + s.ttl - Margin))
	}
}

// deadline is the hold deadline, after which nothing may be held.
func (s *session) deadline() time.Duration { return time.Duration(s.holdDeadline.Load()) }

// renewedAt is when the last answered renewal was sent.
func (s *session) renewedAt() time.Duration { return s.deadline() + Margin - s.ttl }

// renewalsFail reports whether renewals fail too, while the watch has had no answer for the duration blind. A renewal that
// failed a moment ago counts, because after an outage the watch may recover seconds later than the renewals. It counts only up
// to twice the TTL, so that occasional failures cannot hide a broken watch for ever.
func (s *session) renewalsFail(now, blind time.Duration) bool {
	overdue := now-s.renewedAt() > min(2*longestRenewInterval, s.ttl*2/5)
	failed := time.Duration(s.renewFailed.Load())
	return overdue || (blind < 2*s.ttl && failed != 0 && now-failed < longestRenewInterval)
}
