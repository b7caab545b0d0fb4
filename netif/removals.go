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

// of returns the removals that may take an address with them.
func (s *subnetRemovals) of(index int, p netip.Prefix) *removals {
	if !p.Addr().Is4() || p.IsSingleIP() {
		return new(removals)
	}
	r, _ := s.all.LoadOrStore(binding{index, p.Masked()}, new(removals))
	return r.(*removals)
}

// RemovedByUs reports whether the address may have been missing at the last Refresh because this Host had removed
// another address of its subnet, and not because of another program.
func (a *Address) RemovedByUs() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.removedByUs
}
