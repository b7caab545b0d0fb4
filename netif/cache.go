package netif

import (
	"net/netip"

	"github.com/mdlayher/socket"
)

// cacheThreshold is the number of addresses above which a dump costs more than a bind.
const cacheThreshold = 100

// addressCache holds the result of the last address dump. The kernel cannot look up a single IPv4
// address, and a dump of thousands before each Bind would take most of the time of a move. Any event
// invalidates the cache. Adding an address with our tag causes no event.
//
// In the benchmark with 5,000 addresses, the cache about halves the time of a planned stop and of a power loss.
//
// The goroutine that binds a batch owns the cache.
type addressCache struct {
	events *socket.Conn        // only polled, never parsed
	has    map[netip.Addr]bool // may include removed addresses; nil before the first dump
}

// hasNone reports whether the host certainly has none of these addresses.
func (c *addressCache) hasNone(all []*bind) bool {
	for _, b := range all {
		if c.has[b.address.prefix.Addr()] {
			return false
		}
	}
	return len(c.has) >= cacheThreshold && c.fresh()
}

// fresh reports whether no event has arrived since the dump.
func (c *addressCache) fresh() bool {
	some, err := queued(c.events)
	return err == nil && !some
}

// reload calls list and caches the result.
func (c *addressCache) reload(list func() ([]address, error)) ([]address, error) {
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

// add records an address that is about to be bound. Call it after hasNone or reload has succeeded.
func (c *addressCache) add(addr netip.Addr) { c.has[addr] = true }
