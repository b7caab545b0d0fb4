package announcer

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"
)

// HostCheckConfig says which host to check, and how.
type HostCheckConfig struct {
	Host   Host       // with Addr and at least one MAC
	Source netip.Addr // an address of this host on the segment, from which it is asked

	Interval time.Duration // between two requests, more than 0
	Misses   int           // intervals in a row without an answer after which the host is dead, more than 0

	// Presumed says that the host is known to answer such checks, so it may be declared dead even if it was never heard.
	Presumed bool

	// Relaxed reports whether the intervals may be three times as long, until the host is dead. It must not block. Nil:
	// never.
	Relaxed func() bool

	// Fallback returns one of the floating addresses of the host, or the zero Fallback. From
	// the first miss on the host is also probed for it: a host that no longer has its
	// own address may still serve. It must not block. Nil: there is none.
	Fallback func() Fallback

	// Others returns the Wires of other families on the segment. A frame of the host on one
	// of them shows as well that it lives. It must not block. Nil: there are none.
	Others func() []*Wire

	// Witnesses returns the witnesses. An interval counts as missed only if an answer of
	// one arrives in it. Hosts with a MAC of Host do not count. It must not block.
	Witnesses func() Witnesses

	// Missed is set to the number of misses in a row, and AllMissed counts all misses. Both may be nil.
	Missed    *atomic.Int64
	AllMissed *atomic.Uint64

	// Halfway is called after half of the misses, so that the caller can prepare a takeover. It must not block. May be nil.
	Halfway func()

	// Silent is called just before the host is reported dead, and after each further miss. The caller may rely on the
	// silence only until the given time, because a host that comes back is not noticed until it is asked again. It must not
	// block. May be nil.
	Silent func(until time.Time)

	// Needed reports whether the caller still needs calls of Silent, given how long the host has been dead. If not, a Wire
	// that pings asks the host by ARP only once a second. It must not block. Nil: always.
	Needed func(deadFor time.Duration) bool
}

// A Fallback is a floating address of a checked host, for which the check asks when the host's own address is silent.
type Fallback struct {
	Addr   netip.Addr // the zero Addr: there is none
	Source netip.Addr // an address of this host from which to ask for it; may be the zero Addr
	Wire   *Wire      // of its family, on the same interface; nil: the one that checks
}

func (c HostCheckConfig) check(f Family) error {
	switch {
	case !f.has(c.Host.Addr), !f.has(c.Source):
		return fmt.Errorf("check of %s from %s: %w", c.Host.Addr, c.Source, ErrUnsupportedFamily)
	case len(c.Host.MACs) == 0, c.Interval <= 0, c.Misses <= 0, c.Witnesses == nil:
		return fmt.Errorf("check of %s: no MAC, interval, misses or witnesses", c.Host.Addr)
	}
	for _, mac := range c.Host.MACs {
		if !IsStation(mac) {
			return fmt.Errorf("check of %s: %s is not the MAC of one station", c.Host.Addr, mac)
		}
	}
	return nil
}

// HostState is what a host check knows of its host.
type HostState struct {
	Heard int       // intervals with an answer since the check began; never decreases
	Dead  bool      // the last intervals were missed, as many as HostCheckConfig.Misses
	Since time.Time // when the host was heard last, or the check began
}
