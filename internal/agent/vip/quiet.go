package vip

import (
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/lease"
)

const (
	// quietEnds is how long after a bind its quiet period ends. The period begins late, so that hooks can finish their changes
	// to addresses and routes first.
	quietEnds = 4 * time.Second
	// quietLasts is the length of that period. It is also the most by which a lifetime exceeds dead_man.
	quietLasts = 2 * time.Second
)

// LongestLifetime returns the longest lifetime that an agent gives an address with this dead_man.
func LongestLifetime(deadMan time.Duration) time.Duration { return deadMan + quietLasts }

// quietPeriod is a time after each bind in which this process refreshes none of its addresses. ntpd looks for new addresses only
// when the kernel has reported no change for 2 s (UPDATE_GRACE in its ntp_io.c), and the kernel reports every refresh. The
// refreshes before the period make up for those that it skips, so a crash finds as much lifetime left as at any other time.
//
// It is safe for concurrent use. Its times are on the clock of the holds.
type quietPeriod struct{ ends atomic.Int64 }

// schedule plans the period that follows a bind. It replaces an earlier one, which that bind has disturbed.
func (q *quietPeriod) schedule(bound time.Duration) { q.ends.Store(int64(bound + quietEnds)) }

// endsIn returns the time until the latest period ends, which is not positive afterwards.
func (q *quietPeriod) endsIn(now time.Duration) time.Duration {
	return time.Duration(q.ends.Load()) - now
}

// refreshLifetime returns the lifetime that a refresh asks its permit for: dead_man, and a second for each later refresh until the
// quiet period ends. Other members assume that an address is gone after session_ttl, so even a keeper's gets no more than that.
func refreshLifetime(deadMan, sessionTTL, endsIn time.Duration) time.Duration {
	return deadMan + max(min(endsIn, quietLasts, sessionTTL-lease.Margin-deadMan), 0).Truncate(refreshInterval)
}

// skipsRefresh reports whether a periodic refresh is left out. left is the lifetime that would remain at the next one. It must be
// what remains without a quiet period, so an owner near its hold deadline skips nothing.
func skipsRefresh(deadMan, left, endsIn time.Duration) bool {
	return 0 < endsIn && endsIn <= quietLasts && left >= deadMan-refreshInterval
}
