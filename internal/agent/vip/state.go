package vip

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/report/status"
)

// state is the state of a VIP, as the log shows it.
type state string

const (
	stateStandby    state = "standby"     // another node holds the lock, or no node yet
	stateAcquired   state = "acquired"    // this node holds the lock, the address is not bound yet
	stateActive     state = "active"      // the address is bound and announced
	stateKeeping    state = "keeping"     // the address is bound without the lock, because Consul does not answer
	stateStandingIn state = "standing_in" // the same, but this host has taken it over without the lock
	stateReleasing  state = "releasing"   // the address is unbound, the lock is not released yet
)

// stateLog has a VIP's state, and reports each transition. It is also the log field "state": hclog formats a field when
// it writes a line, so one logger serves the VIP's whole life. It is safe for concurrent use.
type stateLog struct {
	vip     string
	log     hclog.Logger
	history *status.History
	waits   *Waits

	last atomic.Pointer[status.Transition] // nil before the first
}

// enter makes a transition and logs it with its reason.
func (l *stateLog) enter(s state, reason string, args ...any) {
	t := status.Transition{Time: time.Now(), VIP: l.vip, From: l.String(), To: string(s), Reason: reason}
	fields := []any{"from", t.From, "reason", reason}
	if last := l.last.Swap(&t); last != nil {
		fields = append(fields, "lasted", printable.Duration(t.Time.Sub(last.Time)))
	}
	l.history.Add(t)
	l.waits.Invalidate()
	l.log.Info("state changed", append(fields, args...)...)
}

func (l *stateLog) is(s state) bool { return l.String() == string(s) }

// String returns the current state, or an empty string before the first transition.
func (l *stateLog) String() string {
	if last := l.last.Load(); last != nil {
		return last.To
	}
	return ""
}

func (l *stateLog) MarshalText() ([]byte, error) { return []byte(l.String()), nil }
