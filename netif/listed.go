package netif

import (
	"net/netip"
	"slices"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// Listed is an address of the host.
type Listed struct {
	Addr netip.Addr
	// Floating is set if a Host has bound the address.
	Floating bool
	// Permanent is set if the address has no lifetime, so no Host has bound it.
	Permanent bool
	// Active is set if the interface is up, and is not the loopback interface.
	Active bool
	// Index is that of its interface.
	Index int
}

// Addresses returns all addresses of the host, in the kernel's order.
func (h *Host) Addresses() ([]Listed, error) {
	links, err := h.links()
	if err != nil {
		return nil, err
	}
	addresses, err := h.addresses()
	active := map[int]bool{}
	for _, l := range links {
		active[l.index] = l.flags&unix.IFF_UP != 0 && l.flags&unix.IFF_LOOPBACK == 0
	}
	listed := make([]Listed, 0, len(addresses))
	for _, a := range addresses {
		listed = append(listed, Listed{a.prefix.Addr(), a.floating(), a.permanent, active[a.index], a.index})
	}
	return listed, err
}

// Floating reports whether a Host has bound addr in the network namespace of the calling thread. It returns false if it cannot
// list the addresses. It is safe for concurrent use.
func Floating(addr netip.Addr) bool {
	h, err := Open(AgentTag, hclog.NewNullLogger())
	if err != nil {
		return false
	}
	defer h.Close()
	found, _ := h.bindingsOf(addr)
	return slices.ContainsFunc(found, address.floating)
}
