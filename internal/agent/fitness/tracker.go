// Package fitness knows why this host cannot serve an address, or should not.
//
// A host cannot serve if its link is unusable, another program has bound the address, it backs off after a failure, or a required
// check has no result yet. It should not serve if a check fails or its link is a dead end. A check's warning moves the address too,
// unless the address's own load has caused the warning, and so does a hook that cannot attach the address. [Tracker.Standing] says
// all of that in one value.
//
// The package starts no goroutine. Timers end each back-off, and the warning of a host whose hook has failed.
package fitness

import (
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// After a failure, this host is ineligible for shortestBackOff. Each further failure doubles the back-off, up to
// longestBackOff. After a minute of service, the next back-off is the shortest again.
const (
	shortestBackOff = time.Second
	longestBackOff  = time.Minute
)

// ErrNotChecked means that a required check has no result yet.
var ErrNotChecked = errors.New("the check has not run yet")

// Checks sums up the results of the checks that an address requires.
type Checks struct {
	Unfit       error // why a check fails, or nil
	Warning     error // why a check has a warning, or nil; hosts without a warning go first
	Unknown     error // why a check has no result yet, or nil
	Flapping    bool  // the result of a check has changed too often
	NeedsConsul bool  // only the Consul agent can tell whether the service works
}

// Inputs connect a [Tracker] with its address.
type Inputs struct {
	Config func() *config.VIP // returns the current configuration
	Link   *link.Link
	Log    hclog.Logger
	// Kernel returns a *netif.ForeignError if another program of this host has bound the address.
	Kernel    interface{ Foreign(addr netip.Addr) error }
	HoldsLock func() bool
	Changed   func() // is called after each change, without the Tracker's mutex

	AttachWarnings *AttachWarnings // shared by the Trackers of a process
}

// A Tracker follows the fitness of this host for one address. It is safe for concurrent use.
type Tracker struct {
	in    Inputs
	claim claim // guarded by the mutex of in.AttachWarnings

	mu            sync.Mutex // guards all following fields
	foreign       error      // not nil while another program of this host has bound the address
	checks        Checks
	load          ownLoad
	backOffReason error         // nil unless a back-off runs
	backOff       time.Duration // the length of the latest back-off
	backOffTimer  *time.Timer
	backOffEnd    time.Time
}

// NewTracker returns a Tracker whose required checks have no result yet. foreign is nil unless another program has bound the address.
func NewTracker(in Inputs, foreign error) *Tracker {
	t := &Tracker{in: in, foreign: foreign}
	if in.Config().Checked() {
		t.checks.Unknown = ErrNotChecked
	}
	t.Regroup()
	return t
}

// SetChecks sets the results of the required checks.
func (t *Tracker) SetChecks(r Checks) {
	t.mu.Lock()
	before := t.checks
	t.checks = r
	t.load.checked(r.Warning != nil, time.Now())
	t.mu.Unlock()
	if r.Flapping != before.Flapping || r.NeedsConsul != before.NeedsConsul || printable.Error(r.Warning) != printable.Error(before.Warning) ||
		printable.Error(r.Unfit) != printable.Error(before.Unfit) || printable.Error(r.Unknown) != printable.Error(before.Unknown) {
		t.in.Changed()
	}
}

// Arrived notes that this host has got the lock of an address that it did not serve. previous is the record that the lock had.
// wasBusy says that the lock was adopted from a previous process that was busy.
func (t *Tracker) Arrived(previous kv.Record, wasBusy bool) {
	t.mu.Lock()
	if wasBusy {
		t.load.inherited(time.Now())
	} else {
		t.load.arrived(previous.Cause == string(cause.Warning), time.Now())
	}
	busy := t.load.busy()
	t.mu.Unlock()
	if busy {
		t.in.Changed()
	}
}

// Left notes why this host has given the address up.
func (t *Tracker) Left(reason error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.load.left(errors.Is(reason, kv.ErrWarning), time.Now())
}

// RecheckForeign reads from the kernel whether another program has bound the address. With bind = false another program is
// allowed to, so the kernel is not read.
func (t *Tracker) RecheckForeign() {
	if t.in.Config().Unbound {
		return
	}
	if err := t.in.Kernel.Foreign(t.in.Config().Zoned()); err == nil || errors.Is(err, netif.ErrForeign) {
		t.SetForeign(err)
	}
}

// SetForeign notes that another program has bound the address. A nil error says that no other program has the address any more.
func (t *Tracker) SetForeign(err error) {
	t.mu.Lock()
	same := (t.foreign == nil) == (err == nil)
	t.foreign = err
	t.mu.Unlock()
	if same {
		return
	}
	t.in.Changed()
	if err != nil {
		t.in.Log.Error("another program of this host has bound the address", "error", err)
	} else {
		t.in.Log.Info("eligible again")
	}
}

// IsForeign reports whether another program is known to have bound the address.
func (t *Tracker) IsForeign() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.foreign != nil
}

// LeaveToOthers starts and logs a back-off after a failure that affects only this address.
func (t *Tracker) LeaveToOthers(reason string, err error) {
	backOff := t.BackOff(kv.Meaning{Kind: kv.BacksOff}.Wrap(err))
	t.in.Log.Warn(reason+", leaving the address to others", "for", backOff.String(), "error", err)
}

// BackOff makes this host unable to serve for a while, and returns for how long.
func (t *Tracker) BackOff(reason error) time.Duration {
	t.mu.Lock()
	t.backOff = min(max(2*t.backOff, shortestBackOff), longestBackOff)
	backOff := t.backOff
	t.backOffReason = reason
	if t.backOffTimer != nil {
		t.backOffTimer.Stop()
	}
	t.backOffTimer = time.AfterFunc(backOff, t.endBackOff)
	t.backOffEnd = time.Now().Add(backOff)
	t.mu.Unlock()
	t.in.Changed()
	return backOff
}

func (t *Tracker) endBackOff() {
	t.mu.Lock()
	t.backOffReason = nil
	t.mu.Unlock()
	t.in.Changed()
}

// BackOffLeft returns how long the back-off still runs, or 0 if there is none.
func (t *Tracker) BackOffLeft() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.backOffReason == nil {
		return 0
	}
	return max(time.Until(t.backOffEnd), 0)
}

// Served notes for how long this host has served the address. After a minute or more, the next back-off is the shortest again.
func (t *Tracker) Served(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d >= longestBackOff {
		t.backOff = 0
	}
}

// Close takes the address out of its group, and stops the timer of a back-off. If the timer has fired already, Inputs.Changed may
// still be called.
func (t *Tracker) Close() {
	t.in.AttachWarnings.leave(&t.claim)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.backOffTimer != nil {
		t.backOffTimer.Stop()
	}
}
