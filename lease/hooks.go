package lease

import (
	"slices"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// BrokenHook is a hook whose program cannot run on this host.
type BrokenHook struct {
	Name   string
	Reason string
	// Locks are the locks for which the hook runs. Without any, it runs for all.
	Locks []string
}

// SetBrokenHooks replaces the hooks that cannot run. The member key names each of them while this process holds or can take
// one of its locks.
func (p *Process) SetBrokenHooks(hooks []BrokenHook) {
	p.contenders.change(func(a *contenders) { a.brokenHooks = hooks })
}

// hooksConcerning returns the reasons of the hooks that run for any of a member's locks, by name. The texts are exactly as they
// will be read back from Consul, or else the member key would never seem up to date.
func hooksConcerning(hooks []BrokenHook, locks map[string]kv.Rank) map[string]string {
	listed := func(name string) bool {
		_, ok := locks[name]
		return ok
	}
	reasons := map[string]string{}
	for _, h := range hooks {
		if len(h.Locks) == 0 && len(locks) > 0 || slices.ContainsFunc(h.Locks, listed) {
			reasons[printable.Line(h.Name)] = printable.Line(h.Reason)
		}
	}
	return reasons
}
