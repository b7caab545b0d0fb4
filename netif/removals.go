package netif

import (
	"net/netip"
	"sync"
	"sync/atomic"
)

// removals counts a Host's own requests that remove an address of one subnet from one interface. Without
// promote_secondaries, the kernel removes all IPv4 addresses of a subnet together with the first one.
type removals struct{ begun, ended atomic.Uint64 }

// subnetRemovals are the removals of each subnet and interface. It is safe for concurrent use.
type subnetRemovals struct{ all sync.Map }

// of returns the counters of the removals that may remove p as a side effect.
func (s *subnetRemovals) of(index int, p netip.Prefix) *removals {
	if !p.Addr().Is4() || p.IsSingleIP() {
		return new(removals)
	}
	type subnet struct {
		index  int
		prefix netip.Prefix
	}
	r, _ := s.all.LoadOrStore(subnet{index, p.Masked()}, new(removals))
	return r.(*removals)
}
