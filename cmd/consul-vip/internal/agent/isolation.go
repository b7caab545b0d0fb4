package agent

import (
	"context"

	"github.com/consul-vip/consul-vip/announcer"
)

// checkIsolation unbinds the address if this host hears nobody on the wire and Consul
// is silent too. Another host may have found this one dead and have taken the address
// over, and both would answer for it as soon as the network is whole again. The lock
// is kept: if it is still ours when Consul answers, the address is bound again. A
// segment where nobody could answer proves nothing.
func (a *active) checkIsolation(ctx context.Context) (o outcome) {
	if a.address == nil || a.doubted != 0 || !a.link.HeardNobody() {
		return outcome{}
	}
	keys, _ := a.locks.State()
	here, _ := a.link.State()
	source, w := here.Identity.Source(a.cfg().Addr()), here.Witnesses(keys, announcer.Of(a.cfg().Addr()), "")
	if !source.IsValid() || w.None() {
		return outcome{}
	}
	if a.link.Wire.Witnessed(ctx, source, w) || a.confirm(ctx, 0) == nil || ctx.Err() != nil {
		return outcome{}
	}
	a.doubted = a.Now()
	return a.drop("this host hears nobody on the wire, and Consul does not answer")
}

// stillDoubted reports whether Consul has not confirmed the lock since another host may
// have the address. It asks Consul.
func (a *active) stillDoubted() bool {
	if a.doubted == 0 {
		return false
	}
	now, cancel := context.WithCancel(context.Background())
	cancel() // the answer is awaited elsewhere
	if a.Confirm(now, a.doubted) != nil {
		return true
	}
	a.doubted = 0
	return false
}
