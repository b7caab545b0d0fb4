package vip

import (
	"cmp"
	"context"
	"fmt"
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
		a.warnings.holdEnded(a.config())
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
	awaitsTurn := a.warnings.advances(a.config(), runs.failedAt)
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

// A host whose hook fails to attach an address gets a warning, which lets other hosts go first. Only the lock's holder can find out
// whether its hook works again. So the warning is short at first, because the lock may wait meanwhile on a host whose hook is broken
// for good.
//
// With preempt, the end of each warning brings the lock back, and another failure then takes a working address down. So the warning
// has a second, longer phase, which is called lingering. In that phase preempt does not move the lock to this host, but a holder
// with a warning does.
//
// Both phases count from the hook's last failure. Each time that a phase begins anew, it is twice as long, up to longestWarning.
const (
	shortestWarning   = time.Minute
	shortestLingering = 10 * time.Minute
	longestWarning    = time.Hour
)

// AttachWarnings are the warnings of a host whose hooks have failed to attach addresses. The addresses of a group share a warning,
// so that they move together. It is safe for concurrent use.
//
// A warning, unlike a back-off, moves no lock to a host whose hook has just failed too. So if the hook fails on all hosts, as when a
// cloud provider's API is down, each host tries once. The lock then stays with the last host until another host's warning ends or
// only lingers.
type AttachWarnings struct {
	changed latest.Wake

	mu    sync.Mutex       // guards the following field, and what it points to
	units map[string]*unit // by the group's name, or else by the address; no group has the name of an address
}

// unit is a group, or an address that is in no group.
type unit struct {
	firstRuns  int       // how many of the addresses wait for the first result of their hook
	attachedAt time.Time // when the hook of one of the addresses last succeeded

	failedAddr netip.Addr // the address whose hook has caused the latest warning, until that hook succeeds
	err        error      // the latest warning, or nil if it was lifted
	fresh      period     // during which the warning has the kind Unattached
	lingering  period     // with preempt; the warning has the kind UnattachedEarlier from the end of fresh until this period ends
}

// period is a stretch of time that is twice as long each time it begins anew. The zero period has never begun.
type period struct {
	length time.Duration
	until  time.Time
	timer  *time.Timer
}

func (p *period) running() bool { return time.Now().Before(p.until) }

// renew lets the period last for its whole length from now on, and calls ended afterwards.
func (p *period) renew(shortest time.Duration, ended func()) {
	if !p.running() {
		p.length = min(max(2*p.length, shortest), longestWarning)
	}
	p.stop()
	p.until = time.Now().Add(p.length)
	p.timer = time.AfterFunc(p.length, ended)
}

// stop ends the period early, and does not call the function that was given to renew.
func (p *period) stop() {
	if p.timer != nil {
		p.timer.Stop()
	}
	p.until = time.Time{}
}

func newAttachWarnings() *AttachWarnings {
	return &AttachWarnings{changed: latest.NewWake(), units: map[string]*unit{}}
}

// Changed fires when a warning has begun, changed or ended. The agent must then call [VIP.Update] for its addresses.
func (w *AttachWarnings) Changed() <-chan struct{} { return w.changed }

// unitName returns the key of an address in AttachWarnings.units.
func unitName(v *config.VIP) string { return cmp.Or(v.Group, v.Addr().String()) }

// unitOf returns the unit of an address, and adds it if it is new. The caller holds the mutex.
func (w *AttachWarnings) unitOf(v *config.VIP) *unit {
	name := unitName(v)
	if w.units[name] == nil {
		w.units[name] = &unit{}
	}
	return w.units[name]
}

// of returns the warning of an address, or nil.
func (w *AttachWarnings) of(v *config.VIP) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch u := w.units[unitName(v)]; {
	case u == nil || u.err == nil:
		return nil
	case u.fresh.running():
		return u.err
	case u.lingering.running():
		// The text must differ too, because a member key has one meaning for each text.
		return kv.Meaning{Kind: kv.UnattachedEarlier}.Wrap(fmt.Errorf("at an earlier attempt: %w", u.err))
	}
	return nil
}

// beginFirstRun notes that an address waits for the first result of its hook, until end is called for the first time.
func (w *AttachWarnings) beginFirstRun(v *config.VIP) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.unitOf(v)
	u.firstRuns++
	return sync.OnceFunc(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		u.firstRuns--
	})
}

// advances reports whether this host is making progress with the other addresses of an address's group: the hook of one of them
// is in its first run, or has succeeded after the time since.
func (w *AttachWarnings) advances(v *config.VIP, since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.unitOf(v)
	return u.firstRuns > 0 || u.attachedAt.After(since)
}

// failed begins or prolongs the warning of an address whose hook has failed too often.
func (w *AttachWarnings) failed(v *config.VIP, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.unitOf(v)
	u.failedAddr = v.Addr()
	u.err = err
	u.fresh.renew(shortestWarning, w.changed.Set)
	if v.PreemptDelay > 0 {
		u.lingering.renew(shortestLingering, w.changed.Set)
	}
	w.changed.Set()
}

// succeeded notes a success of an address's hook, and ends the warning that this hook has caused. A warning that another address
// of the group has caused stays.
func (w *AttachWarnings) succeeded(v *config.VIP) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.unitOf(v)
	u.attachedAt = time.Now()
	if u.failedAddr == v.Addr() {
		u.failedAddr = netip.Addr{}
		u.fresh.stop()
		u.lingering.stop()
		w.changed.Set()
	}
}

// holdEnded lets the next warning be the shortest again, if the hook that failed last has succeeded since. A success alone is not
// enough, because another address of the group may fail next. A group of which each host can attach only a part, as under a
// provider's quota, would then move every minute for ever.
func (w *AttachWarnings) holdEnded(v *config.VIP) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if u := w.unitOf(v); !u.failedAddr.IsValid() {
		u.fresh.length = 0
		u.lingering.length = 0
	}
}

// lift ends the warning of an address whose lock this host has just acquired. An operator may have repaired the hook and moved the
// address here, and the old warning would send the address away before the hook has run. lift reports whether the hook has failed
// since its last success. If so, the caller must call [VIP.Update] to take the warning off the lock.
func (w *AttachWarnings) lift(v *config.VIP) (had bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.units[unitName(v)]
	if u == nil || !u.failedAddr.IsValid() {
		return false
	}
	u.err = nil
	// Leave the lingering period running, so that the tries during one outage of the provider renew it without doubling it.
	u.fresh.stop()
	w.changed.Set()
	return true
}
