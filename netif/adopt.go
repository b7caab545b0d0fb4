package netif

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"
)

// A Leftover is an address in the kernel that has this Host's tag. A previous process may have bound it, or another agent.
type Leftover struct {
	Index  int // of the interface
	Prefix netip.Prefix
	// Lifetime is how long it stays at least, from the call of [Host.Leftovers].
	Lifetime time.Duration
	// Address extends or unbinds it, as if Bind had returned it.
	Address *Address
}

// Leftovers lists the addresses that a process could go on serving. It changes nothing. It omits an address that the host
// has twice.
func (h *Host) Leftovers() (leftovers []Leftover, err error) {
	listed, err := h.addresses()
	byAddr := map[netip.Addr][]address{}
	for _, f := range listed {
		byAddr[f.prefix.Addr()] = append(byAddr[f.prefix.Addr()], f)
	}
	own := ownSubnets(listed)
	for _, f := range listed {
		twice := slices.ContainsFunc(byAddr[f.prefix.Addr()], func(o address) bool { return o != f && o.visibleOn(f.index) })
		if f.tag != h.tag || f.permanent || twice {
			continue
		}
		removals := h.removals.of(f.index, f.prefix)
		a := &Address{host: h, index: f.index, prefix: f.prefix, removals: removals, removalsEnded: removals.ended.Load()}
		a.noRoute = sharesRoute(f.prefix, own[f.index])
		leftovers = append(leftovers, Leftover{f.index, f.prefix, f.lifetime, a})
	}
	return leftovers, err
}

// leastLifetime reads struct ifa_cacheinfo. The kernel subtracts the address's age in whole seconds from its valid
// lifetime, so up to a second more has passed.
func leastLifetime(cacheInfo []byte) time.Duration {
	if len(cacheInfo) < 8 {
		return 0
	}
	return max(time.Duration(binary.NativeEndian.Uint32(cacheInfo[4:]))-1, 0) * time.Second
}
