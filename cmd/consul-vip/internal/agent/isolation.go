package agent

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
)

// isolatedAfter is how long this host must have heard nobody on the wire to ask
// whether anybody hears it. Members in line for an address ask its owner many times a
// second.
const isolatedAfter = time.Second

// lastHeard is when a link had heard another station last, at a time.
type lastHeard struct {
	at   time.Time // zero: nobody
	asOf time.Time
}

// heardNobody reports whether no other station has been heard for a while. All
// addresses of the link ask every second, many at the same moment, and the answer costs a
// look at all interfaces of this host: it serves for a quarter of a second.
func (l *link) heardNobody() bool {
	last := <-l.heard // the others wait for this look
	if time.Since(last.asOf) >= isolatedAfter/4 {
		last.at = l.wire.LastHeard()
		last.asOf = time.Now() // a look that took long serves those that have waited for it
	}
	l.heard <- last
	return time.Since(last.at) >= isolatedAfter
}

// checkIsolation unbinds the address if this host hears nobody on the wire and Consul
// is silent too. Another host may have found this one dead and have taken the address
// over, and both would answer for it as soon as the network is whole again. The lock
// is kept: if it is still ours when Consul answers, the address is bound again. A
// segment where nobody could answer proves nothing.
func (a *active) checkIsolation(ctx context.Context) (o outcome) {
	if a.address == nil || a.doubted != 0 || !a.link.heardNobody() {
		return outcome{}
	}
	keys, _ := a.locks.State()
	here, _ := a.link.state.Get()
	source, w := here.Identity.Source(a.cfg().Addr()), here.Witnesses(keys, announcer.Of(a.cfg().Addr()), "")
	if !source.IsValid() || w.None() {
		return outcome{}
	}
	if a.link.wire.Witnessed(ctx, source, w) || a.confirm(ctx, 0) == nil || ctx.Err() != nil {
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
