package vip

import (
	"cmp"
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// attachTries is how often the hook that attaches an address may fail in one hold before other hosts go first.
const attachTries = 3

// attachment follows the hook that attaches an address with bind = false. Only the address's first acquired hook counts as
// attaching it, because the later hooks may only notify somebody. It is safe for concurrent use.
type attachment struct {
	config   func() *config.VIP
	hooks    Hooks
	warnings *AttachWarnings
	waiting  *waiting
	changed  func() // called after each change

	mu      sync.Mutex // guards the following field, and what it points to
	current *attempts  // nil outside a hold
}

// attempts are the runs of the attaching hook in one hold.
type attempts struct {
	hold     context.Context // ends with the hold
	inPlace  bool            // the previous process has attached the address
	attached bool
	failures int       // how many runs in a row have failed
	failedAt time.Time // when the latest failure was reported
	err      error     // the result of the latest run
	tried    func()    // tells the address's group that the first run has ended; further calls do nothing
}

// begin notes the beginning of a hold, and returns the function that notes its end.
//
// inPlace says that the previous process has attached the address. Failures of the hook do not move such an address, because
// clients probably still reach this host, and the API that the hook calls, such as a cloud provider's, may refuse the next host
// too.
func (a *attachment) begin(hold context.Context, inPlace bool) (end func()) {
	hooked := a.hasHook()
	tried := func() {}
	if hooked {
		a.waiting.begin(waitHooks)
		tried = a.warnings.beginFirstRun(a.config())
	}
	a.replace(&attempts{hold: hold, inPlace: inPlace, attached: inPlace || !hooked, tried: tried})
	return func() {
		tried()
		a.waiting.end(waitHooks)
		a.replace(nil)
	}
}

// hasHook reports whether a hook attaches the address.
func (a *attachment) hasHook() bool {
	cfg := a.config()
	return cfg.Unbound && a.hooks.Timeout(config.HookAcquired, cfg.Addr()) > 0
}

func (a *attachment) replace(next *attempts) {
	a.mu.Lock()
	a.current = next
	a.mu.Unlock()
	a.changed()
}

// reporter returns the function that takes the hook's results for the current hold.
func (a *attachment) reporter() func(error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	runs := a.current
	return func(err error) {
		if runs != nil && runs.hold.Err() == nil { // the end of a hold kills its hook, which is not the hook's fault
			a.note(runs, err)
			a.changed()
		}
	}
}

// note records the result of one run of the attaching hook. After attachTries failures in a row, it sets the warning that lets
// other hosts go first.
func (a *attachment) note(runs *attempts, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	runs.tried()
	runs.err = err
	runs.attached = err == nil || runs.inPlace
	if err == nil {
		runs.failures = 0
		a.warnings.succeeded(a.config())
		a.waiting.end(waitHooks)
		return
	}
	// A provider may refuse a request while it attaches another address to the same host. A group would meet that refusal on
	// every host, so it is no reason to move.
	awaitsTurn := a.warnings.groupAdvances(a.config(), runs.failedAt)
	runs.failures++
	runs.failedAt = time.Now()
	if runs.failures >= attachTries && !runs.inPlace && !awaitsTurn {
		runs.err = kv.Meaning{Kind: kv.Unattached}.Wrap(cause.Warning.Wrap(err))
		a.warnings.failed(a.config(), runs.err)
	}
}

// pending reports whether a hook has yet to attach the address. It is also true on a standby, so that the first record of the next
// hold already says that the address is not attached.
func (a *attachment) pending() bool {
	hooked := a.hasHook()
	a.mu.Lock()
	defer a.mu.Unlock()
	return hooked && (a.current == nil || !a.current.attached)
}

// warning returns why other hosts should go first for the address or its group, or nil. A warning outlasts the hold in which the
// hook has failed.
func (a *attachment) warning() error { return a.warnings.of(a.config()) }

// err returns why the latest run of the attaching hook in this hold has failed, or nil.
func (a *attachment) err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current == nil {
		return nil
	}
	return a.current.err
}

// A host whose hook fails to attach an address gets a warning, which lets other hosts go first. Each further warning lasts twice as
// long as the one before, up to longestWarning.
const longestWarning = time.Hour

// shortestWarning returns how long the first warning lasts after the hook's last failure. Only the lock's holder can find out
// whether its hook works again. A warning should be short, because the lock may wait meanwhile on a host whose hook is broken. But
// with preempt the end of each warning brings the lock back, and another failure then takes a working address down.
func shortestWarning(v *config.VIP) time.Duration {
	if v.PreemptDelay > 0 {
		return 10 * time.Minute
	}
	return time.Minute
}

// AttachWarnings are the warnings of a host whose hooks have failed to attach addresses. The addresses of a group share a warning,
// so that they move together. It is safe for concurrent use.
//
// A warning, unlike a back-off, moves a lock only to a host that has no warning. So if the hook fails on all hosts, as when a
// cloud provider's API is down, each host tries once. The lock then stays with the last host until another host's warning ends.
type AttachWarnings struct {
	changed latest.Wake

	mu         sync.Mutex // guards the following fields, and what they point to
	byUnit     map[string]*attachWarning
	firstRuns  map[string]int       // by group, how many of its addresses wait for the first result of their hook
	attachedAt map[string]time.Time // by group, when the hook of one of its addresses last succeeded
}

// attachWarning is the warning of one address or group. The entry stays after the warning has expired, so that the next warning
// lasts longer. Only a success of the hook removes the entry.
type attachWarning struct {
	addr   netip.Addr // the address whose hook has failed last
	err    error
	lasts  time.Duration
	until  time.Time
	expiry *time.Timer
}

func newAttachWarnings() *AttachWarnings {
	return &AttachWarnings{
		changed:    latest.NewWake(),
		byUnit:     map[string]*attachWarning{},
		firstRuns:  map[string]int{},
		attachedAt: map[string]time.Time{},
	}
}

// Changed fires when a warning has begun or ended. The agent must then call [VIP.Update] for its addresses.
func (w *AttachWarnings) Changed() <-chan struct{} { return w.changed }

// unitOf returns the key of an address's warning, which is its group or else the address itself. No group has the name of an
// address.
func unitOf(v *config.VIP) string { return cmp.Or(v.Group, v.Addr().String()) }

// of returns the warning of an address, or nil.
func (w *AttachWarnings) of(v *config.VIP) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if one := w.byUnit[unitOf(v)]; one != nil && time.Now().Before(one.until) {
		return one.err
	}
	return nil
}

// beginFirstRun notes that an address waits for the first result of its hook, until end is called for the first time.
func (w *AttachWarnings) beginFirstRun(v *config.VIP) (end func()) {
	add := func(n int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.firstRuns[v.Group] += n
	}
	add(1)
	return sync.OnceFunc(func() { add(-1) })
}

// groupAdvances reports whether this host is still getting on with attaching the group of an address: the hook of one of the
// group's addresses is in its first run, or has succeeded after the time since.
func (w *AttachWarnings) groupAdvances(v *config.VIP, since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return v.Group != "" && (w.firstRuns[v.Group] > 0 || w.attachedAt[v.Group].After(since))
}

// failed begins or prolongs the warning of an address whose hook has failed too often.
func (w *AttachWarnings) failed(v *config.VIP, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	one := w.byUnit[unitOf(v)]
	if one == nil {
		one = &attachWarning{expiry: time.AfterFunc(shortestWarning(v), w.changed.Set)}
		w.byUnit[unitOf(v)] = one
	}
	if !time.Now().Before(one.until) {
		one.lasts = min(max(2*one.lasts, shortestWarning(v)), longestWarning)
	}
	one.addr = v.Addr()
	one.err = err
	one.until = time.Now().Add(one.lasts)
	one.expiry.Reset(one.lasts)
	w.changed.Set()
}

// succeeded removes the warning of an address whose hook has succeeded. A warning that another address of the group has caused
// stays.
func (w *AttachWarnings) succeeded(v *config.VIP) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attachedAt[v.Group] = time.Now()
	if one := w.byUnit[unitOf(v)]; one != nil && one.addr == v.Addr() {
		one.expiry.Stop()
		delete(w.byUnit, unitOf(v))
		w.changed.Set()
	}
}

// lift ends the warning of an address whose lock this host has just acquired. An operator may have repaired the hook and moved the
// address here, and the old warning would send the address away before the hook has run. lift reports whether there was a warning.
// If so, the caller must call [VIP.Update] to take the warning off the lock.
func (w *AttachWarnings) lift(v *config.VIP) (had bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	one := w.byUnit[unitOf(v)]
	if one == nil {
		return false
	}
	one.until = time.Time{}
	w.changed.Set()
	return true
}
