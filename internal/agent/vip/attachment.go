package vip

import (
	"context"
	"sync"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/fitness"
)

// attachment follows the hook that attaches an address with bind = false, which is the acquired hook that runs first. Package
// fitness decides what the hook's failures mean for this host's rank. It is safe for concurrent use.
type attachment struct {
	config  func() *config.VIP
	hooks   Hooks
	fitness *fitness.Tracker
	waiting *waiting
	changed func() // called after each change

	mu      sync.Mutex // guards the following field, and what it points to
	current *attempts  // nil outside a hold
}

// attempts are the runs of the attaching hook in one hold.
type attempts struct {
	hold     context.Context // ends with the hold
	inPlace  bool            // the previous process has attached the address
	attached bool
}

// begin notes the beginning of a hold, and returns the function that notes its end. inPlace says that the previous process has
// attached the address.
func (a *attachment) begin(hold context.Context, inPlace bool) (end func()) {
	hooked := a.hasHook()
	if hooked {
		a.waiting.begin(waitHooks)
	}
	a.mu.Lock()
	a.current = &attempts{hold: hold, inPlace: inPlace, attached: inPlace || !hooked}
	release := a.fitness.Holds(inPlace)
	a.mu.Unlock()
	a.changed()
	return func() {
		a.waiting.end(waitHooks)
		a.mu.Lock()
		a.current = nil
		release()
		a.mu.Unlock()
		a.changed()
	}
}

// hasHook reports whether a hook attaches the address.
func (a *attachment) hasHook() bool {
	cfg := a.config()
	return cfg.Unbound && a.hooks.Timeout(config.HookAcquired, cfg.Addr()) > 0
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

// note records the result of one run of the attaching hook, unless its hold is over.
func (a *attachment) note(runs *attempts, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if runs != a.current {
		return
	}
	a.fitness.Tried(err)
	runs.attached = err == nil || runs.inPlace
	if err == nil {
		a.waiting.end(waitHooks)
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
