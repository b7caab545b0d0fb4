package netif

import (
	"net/netip"

	"github.com/mdlayher/socket"
)

// manyAddresses is from how many addresses on it takes longer to list them than to bind one.
const manyAddresses = 100

// census remembers which addresses a host with many of them has. The kernel cannot be asked for one IPv4
// address, and to list thousands before each Bind takes most of the time of a move. The list stays true until
// there is an event; addresses that are added with our tag cause none.
//
// It belongs to the goroutine that binds a batch.
type census struct {
	events *socket.Conn        // it only matters whether there is any
	has    map[netip.Addr]bool // or may have; nil: not known
}

// lacks reports whether the host certainly has none of these addresses.
func (c *census) lacks(all []*bind) bool {
	for _, b := range all {
		if c.has[b.address.prefix.Addr()] {
			return false
		}
	}
	return len(c.has) >= manyAddresses && c.quiet()
}

// quiet reports whether there was no event since the list was taken.
func (c *census) quiet() bool {
	some, err := queued(c.events)
	return err == nil && !some
}

// take calls list and remembers the result.
func (c *census) take(list func() ([]address, error)) ([]address, error) {
	c.has = nil
	if err := drain(c.events, nil); err != nil {
		return nil, err
	}
	listed, err := list()
	if err != nil {
		return nil, err
	}
	c.has = make(map[netip.Addr]bool, len(listed))
	for _, a := range listed {
		c.add(a.prefix.Addr())
	}
	return listed, nil
}

// add notes an address that is about to be bound. Call it after lacks or take has succeeded.
func (c *census) add(addr netip.Addr) { c.has[addr] = true }
