package binding

import (
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/lease"
)

// RefreshInterval is how often an owner renews the lifetime of its address.
const RefreshInterval = time.Second

const (
	// quietEnds is how long after a bind its [quietPeriod] ends, in which no address is refreshed. The period begins some seconds
	// after the bind, so that hooks can finish their changes to addresses and routes first.
	quietEnds = 4 * time.Second
	// quietLasts is the length of the quiet period. It is also the most by which a lifetime exceeds dead_man.
	quietLasts = 2 * time.Second
)

// LongestLifetime returns the longest lifetime that an agent gives an address with this dead_man.
func LongestLifetime(deadMan time.Duration) time.Duration { return deadMan + quietLasts }

// quietPeriod is a time after each bind in which this process refreshes none of its addresses. ntpd looks for new addresses only
// when the kernel has reported no change for 2 s (UPDATE_GRACE in its ntp_io.c), and the kernel reports every refresh. The
// refreshes before the period give longer lifetimes, so a crash in the period finds as much lifetime left as at any other time.
//
// It is safe for concurrent use. Its times are on the clock of the holds.
type quietPeriod struct{ ends atomic.Int64 }

// schedule plans the quiet period that follows a bind. The new period replaces an earlier period, which the bind has disturbed.
func (q *quietPeriod) schedule(bound time.Duration) { q.ends.Store(int64(bound + quietEnds)) }

// endsIn returns the time until the latest quiet period ends. The result is not positive once the period is over.
func (q *quietPeriod) endsIn(now time.Duration) time.Duration {
	return time.Duration(q.ends.Load()) - now
}

// RefreshLifetime returns the lifetime that a refresh asks its permit for: dead_man, plus a second for each later refresh that the
// quiet period will skip. Other members assume that an address is gone after session_ttl, so the added seconds never take the
// lifetime beyond session_ttl, even for a keeper.
func (a *Address) RefreshLifetime(deadMan, sessionTTL time.Duration) time.Duration {
	return refreshLifetime(deadMan, sessionTTL, a.quiet.endsIn(a.now()))
}

func refreshLifetime(deadMan, sessionTTL, endsIn time.Duration) time.Duration {
	return deadMan + max(min(endsIn, quietLasts, sessionTTL-lease.Margin-deadMan), 0).Truncate(RefreshInterval)
}

// SkipsRefresh reports whether the periodic refresh that is due at the time now is left out, because it falls into the
// [quietPeriod]. untilNext is the time until the following refresh. A refresh is left out only if the address will have as much
// lifetime left at the following refresh as it would without a quiet period. So an owner near its hold deadline, whose lifetimes
// are short, skips nothing.
func (a *Address) SkipsRefresh(deadMan, now, untilNext time.Duration) bool {
	return skipsRefresh(deadMan, a.Expiry()-now-untilNext, a.quiet.endsIn(now))
}

func skipsRefresh(deadMan, leftAtNext, endsIn time.Duration) bool {
	return 0 < endsIn && endsIn <= quietLasts && leftAtNext >= deadMan-RefreshInterval
}
