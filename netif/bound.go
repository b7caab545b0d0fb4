package netif

import (
	"net/netip"
)

// A Binding is an address on one interface of this host.
type Binding struct {
	Index     int    // of the interface
	Interface string // its name
	Prefix    netip.Prefix
	Tag       Tag // 0 or an unknown tag if another program has bound it
}

// Bound returns where this host has addr: nowhere, on one interface or on several.
func (h *Host) Bound(addr netip.Addr) (found []Binding, err error) {
	addresses, err := h.bindingsOf(addr)
	for _, a := range addresses {
		found = append(found, Binding{a.index, h.nameOf(a.index), a.prefix, a.tag})
	}
	return found, err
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
