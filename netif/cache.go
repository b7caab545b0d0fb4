package netif

import (
	"net/netip"

	"github.com/mdlayher/socket"
)

// cacheThreshold is the number of addresses from which Bind uses the cache. With so many, listing them costs more than a bind.
const cacheThreshold = 100

// addressCache remembers which addresses the host had at the last dump. The kernel cannot look up a single IPv4 address, and a
// dump of thousands before each Bind would take most of the time of a move. Any event of the kernel invalidates the cache. Our
// own binds do not, because the socket filter drops their events.
//
// In the benchmark with 5,000 addresses, the cache about halves the time of a planned stop and of a power loss.
//
// The goroutine that binds a batch owns the cache.
type addressCache struct {
	events *socket.Conn        // a queued event invalidates the cache; its content is never parsed
	has    map[netip.Addr]bool // may include removed addresses; nil before the first dump
}

// hasNone reports whether the cache proves that the host has none of the addresses to bind. If not, the caller needs a dump.
func (c *addressCache) hasNone(all []*bind) bool {
	for _, b := range all {
		if c.has[b.address.prefix.Addr()] {
			return false
		}
	}
	return len(c.has) >= cacheThreshold && c.fresh()
}

// fresh reports whether the cache is still valid, because the kernel has sent no event since the last dump.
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
