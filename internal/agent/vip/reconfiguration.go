package vip

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/agent/link"
)

const (
	// rebindLimit is how many reconfigurations within rebindWindow may remove the address before the VIP is released.
	rebindLimit  = 5
	rebindWindow = time.Minute

	// One activation by NetworkManager removes an IPv6 address up to four times within 60 ms. So the removals within
	// reconfigurationTime count as one reconfiguration, but at most reconfigurationRemovals of them. Without that limit, a program
	// that undoes every bind would keep the agent spinning.
	reconfigurationTime     = 2 * time.Second
	reconfigurationRemovals = 8

	// NetworkManager also disables IPv6 on the interface for some milliseconds. To other hosts that looks like a
	// lost carrier, so the owner tolerates it for as long. The kernel reports no event when IPv6 is enabled again.
	disabledTolerance = link.CarrierDebounce
	disabledRetry     = 5 * time.Millisecond
)

// reconfigurations groups the removals of an address by other programs. Its times are on the clock of the hold.
type reconfigurations struct {
	began    []time.Duration // of each one
	removals int             // in the last one
}

// add notes a removal, and reports whether it begins a reconfiguration.
func (r *reconfigurations) add(now time.Duration) (begins bool) {
	n := r.count()
	if n > 0 && now-r.began[n-1] < reconfigurationTime && r.removals < reconfigurationRemovals {
		r.removals++
		return false
	}
	r.began, r.removals = append(r.began, now), 1
	return true
}

func (r *reconfigurations) count() int { return len(r.began) }

// tooMany reports whether the last reconfiguration has reached rebindLimit.
func (r *reconfigurations) tooMany() bool {
	n := r.count()
	return n >= rebindLimit && r.began[n-1]-r.began[n-rebindLimit] < rebindWindow
}

// ipv6Wait is the wait for an interface on which IPv6 is disabled. The zero value does not wait.
type ipv6Wait struct {
	since time.Duration
	retry <-chan time.Time // fires when the next try is due
}

// again schedules another try after a refusal, and reports false if the wait has lasted too long for that.
func (w *ipv6Wait) again(now time.Duration) bool {
	if w.retry == nil {
		w.since = now
	}
	w.retry = time.After(disabledRetry)
	return now-w.since < disabledTolerance
}
