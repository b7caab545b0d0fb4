package netif

import (
	"net/netip"
)

// Bound returns the indexes of the interfaces on which this host has addr, whichever program has bound it.
func (h *Host) Bound(addr netip.Addr) (ifindexes []int, err error) {
	addresses, err := h.bindingsOf(addr)
	for _, a := range addresses {
		ifindexes = append(ifindexes, a.index)
	}
	return ifindexes, err
}

// Remove removes addr from an interface, whichever program has bound it. It returns nil if
// the interface does not have it.
func (h *Host) Remove(ifindex int, addr netip.Addr) error {
	addresses, err := h.bindingsOf(addr)
	if err != nil {
		return err
	}
	for _, a := range addresses {
		if a.index == ifindex {
			if err := h.remove(ifindex, a.prefix); err != nil {
				return err
			}
		}
	}
	return nil
}
