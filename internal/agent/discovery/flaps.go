package discovery

import (
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/internal/system/health"
)

// flaps follows how often the health behind each address changes. An entry outlasts its grant, because Nomad deregisters a
// service at each crash.
type flaps map[netip.Addr]health.Flaps

// after returns the flaps after a decision with these grants.
func (all flaps) after(grants map[netip.Addr]Grant, now time.Time) flaps {
	next := make(flaps, len(grants))
	for addr, f := range all {
		if _, granted := grants[addr]; granted {
			continue
		}
		if f = f.After(false, false, now); f != (health.Flaps{}) {
			next[addr] = f
		}
	}
	for addr, g := range grants {
		fit := g.Health == Healthy
		next[addr] = all[addr].After(fit, fit && g.Warning == "", now)
	}
	return next
}

// mark sets Flapping in the grants. A group ranks as a whole.
func (all flaps) mark(grants map[netip.Addr]Grant) {
	groups := map[string]bool{}
	for addr, g := range grants {
		if g.Group != "" && all[addr].Flapping() {
			groups[g.Group] = true
		}
	}
	for addr, g := range grants {
		g.Flapping = all[addr].Flapping() || groups[g.Group]
		grants[addr] = g
	}
}
