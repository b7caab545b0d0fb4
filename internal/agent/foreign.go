package agent

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/config"
)

// checkForeign refuses a start at which other programs have bound all configured addresses, because the agent could serve nothing.
// With a pool it refuses nothing, because a service may ask for another address at any time. With wait, the agent may start and wait
// for the other programs, unless all addresses seem to be the host's own, which no program will ever give up.
func (found prepared) checkForeign(p plan, wait bool) error {
	if n := len(found.foreign); n == 0 || n < len(p.added) || len(p.cfg.Pools) > 0 {
		return nil
	}
	err := fmt.Errorf("no address can be served: %w", found.foreign[p.added[0].Addr()])
	switch {
	case !slices.ContainsFunc(p.added, found.mayFloat):
		return fmt.Errorf("%w; it seems to be this host's own address, because the interface has no other", err)
	case !wait:
		return err
	}
	return nil
}

// mayFloat reports whether an address's link can do without it: the link has another address of that family, or lacks this one.
func (found prepared) mayFloat(v config.VIP) bool {
	here, _ := found.sites[v.Addr()].link.State()
	same := func(own netip.Prefix) bool { return own.Addr() == v.Addr() }
	other := func(own netip.Prefix) bool {
		return own.Addr().Is4() == v.Addr().Is4() && found.foreign[own.Addr()] == nil
	}
	return !slices.ContainsFunc(here.Identity.Addrs, same) || slices.ContainsFunc(here.Identity.Addrs, other)
}
