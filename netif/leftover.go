package netif

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Clear removes the leftovers of a previous process: it removes these addresses,
// on any interface, if they carry our tag. It returns the addresses it removed. If
// the host has one of the addresses without our tag, the error is a *ForeignError
// and nothing is removed.
func (h *Host) Clear(addrs []netip.Addr) ([]netip.Prefix, error) {
	found, err := h.addresses()
	if err != nil {
		return nil, err
	}
	leftovers := slices.DeleteFunc(found, func(f address) bool {
		return !slices.ContainsFunc(addrs, func(addr netip.Addr) bool { return h.matches(f, addr) })
	})
	if err := h.foreignAmong(leftovers); err != nil {
		return nil, err
	}
	var cleared []netip.Prefix
	for _, l := range leftovers {
		if err := h.remove(l.index, l.prefix); err != nil {
			return cleared, err
		}
		cleared = append(cleared, l.prefix)
	}
	return cleared, nil
}

// prepareBind removes the leftovers among found, the host's entries for p's address, and returns
// the flags for adding p. It keeps a leftover with the same interface and prefix, which the request
// then replaces. Otherwise the flags make the kernel refuse an existing address.
func (h *Host) prepareBind(ifindex int, p netip.Prefix, found []address) (flags int, err error) {
	found = slices.DeleteFunc(slices.Clone(found), func(f address) bool { return !f.visibleOn(ifindex) })
	if err := h.foreignAmong(found); err != nil {
		return 0, err
	}
	flags = unix.NLM_F_CREATE | unix.NLM_F_EXCL
	for _, f := range found {
		if f.index == ifindex && f.prefix == p {
			flags = unix.NLM_F_CREATE | unix.NLM_F_REPLACE
			continue
		}
		if err := h.remove(f.index, f.prefix); err != nil {
			return 0, err
		}
		h.log.Info("removed a leftover address", "address", f.prefix, "ifindex", f.index)
	}
	return flags, nil
}
