package vip

import (
	"context"
	"sync"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// attachTries is how often the hook that attaches an address may fail in one hold before other hosts go first.
const attachTries = 3

// attachment follows the hook that attaches an address with bind = false. That is the address's first acquired hook: the others
// may only notify somebody. It is safe for concurrent use.
type attachment struct {
	config   func() *config.VIP
	hooks    Hooks
	warnings *AttachWarnings
	waiting  *waiting
	changed  func() // called after each change

	mu      sync.Mutex // guards the following field, and what it points to
	current *attempts  // nil outside a hold
}

// attempts are the runs of that hook in one hold.
type attempts struct {
	hold     context.Context // ends with the hold
	inPlace  bool            // the previous process has attached the address
	attached bool
	failures int   // in a row
	err      error // of the latest run
}

// hasHook reports whether a hook attaches the address.
func (a *attachment) hasHook() bool {
	cfg := a.config()
	return cfg.Unbound && a.hooks.Timeout(config.HookAcquired, cfg.Addr()) > 0
}

// begin notes the beginning of a hold, and returns the function that notes its end.
//
// If the address is in place, the failures of the hook move nothing: clients probably still reach this host, and the provider may
// refuse the next one too.
func (a *attachment) begin(hold context.Context, inPlace bool) (end func()) {
	hooked := a.hasHook()
	if hooked {
		a.waiting.begin(waitHooks)
	}
	a.replace(&attempts{hold: hold, inPlace: inPlace, attached: inPlace || !hooked})
	return func() {
		a.waiting.end(waitHooks)
		a.replace(nil)
	}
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

// note records the result of a run.
func (a *attachment) note(runs *attempts, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	runs.err = err
	runs.attached = err == nil || runs.inPlace
	if err == nil {
		runs.failures = 0
		a.warnings.succeeded(a.config())
		a.waiting.end(waitHooks)
		return
	}
	runs.failures++
	if runs.failures >= attachTries && !runs.inPlace {
		runs.err = kv.Meaning{Kind: kv.Unattached}.Wrap(cause.Warning.Wrap(err))
		a.warnings.failed(a.config(), runs.err)
	}
}

// pending reports whether a hook has yet to attach the address. That is also so on a standby, so that the first record of its next
// hold says so.
func (a *attachment) pending() bool {
	hooked := a.hasHook()
	a.mu.Lock()
	defer a.mu.Unlock()
	return hooked && (a.current == nil || !a.current.attached)
}

// warning returns why other hosts should go first for the address or its group, or nil. It outlasts the hold.
func (a *attachment) warning() error { return a.warnings.of(a.config()) }

// err returns why the hook fails, or nil.
func (a *attachment) err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current == nil {
		return nil
	}
	return a.current.err
}
