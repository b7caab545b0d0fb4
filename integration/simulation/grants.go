package simulation

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// A grant is a time in which a fault lets an excuse for two owners apply. The network's mutex guards it.
type grant struct {
	host  string        // one of the owners; empty: any
	addr  netip.Addr    // invalid: any
	sides map[mac]bool  // of a split, which must separate the owners; nil: there is none
	from  time.Duration // it counts only if it lasts beyond this time
	after time.Duration // how long it counts after its end: a takeover may have begun before
	extra time.Duration // beyond the excuse's bound

	excuse  *excuse
	limit   time.Duration // how long the two may last
	until   time.Duration
	lasting bool // until is not known yet
}

const (
	// undoTime is how long an act that came too late may last before it is undone.
	undoTime = 20 * time.Millisecond
	// bindsWithin is how long after frames arrive again a host may bind because of the silence before.
	bindsWithin = 2 * time.Second
)

// grant begins a grant of an excuse. The function that it returns ends it. Call both with the mutex held.
func (n *network) grant(name string, g grant) (end func()) {
	g.excuse, g.lasting = excuseNamed(name), true
	g.limit = g.excuse.bound.duration(n.sessionTTL) + g.extra + 2*n.slowness().Late
	n.grants = append(n.grants, &g)
	return func() { g.until, g.lasting = n.log.elapsed(), false }
}

// excuseHost grants an excuse to two owners of which one is a host, or without a name to any.
func (c *cluster) excuseHost(name, host string) (end func()) {
	return c.net.grant(name, grant{host: host, after: bindsWithin})
}

// excuseStart is for a host that begins to use an interface. In a stall it meets no witness, so silence proves something to it.
func (c *cluster) excuseStart(host string) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if segment := c.net.segment; segment.stalled {
		segment.awaited = append(segment.awaited, c.excuseHost(startedInStall, host))
	}
}

// excuseSplit grants an excuse to two owners that the present split separates.
func (c *cluster) excuseSplit() (end func()) {
	return c.net.grant(splitSegment, grant{sides: maps.Clone(c.net.segment.sides), after: bindsWithin})
}

// excuseBind grants the excuses of a host that has just bound an address, and could not know of the other owner.
func (c *cluster) excuseBind(o *overlap) {
	if len(o.owners) != 2 || !slices.Contains(c.addrs, o.addr) {
		return
	}
	for i, k := range o.owners {
		if k.addresses[o.addr].added == o.since {
			binder, other := c.named(k.name), c.named(o.owners[1-i].name)
			c.excuseUnknownMember(o.addr, binder, other)
			c.excuseUnheardStandIn(o.addr, binder, other)
		}
	}
}

// requestIsLate reports whether the request that the kernel carries out now is late. The process cannot have looked at
// the clock in between.
func (n *network) requestIsLate(k *kernel) bool {
	return slices.ContainsFunc(n.grants, func(g *grant) bool {
		return g.excuse.name == lateRequest && g.host == k.name && g.until == n.log.elapsed()
	})
}

// grantFor returns the longest grant that covers two owners, or nil.
func (n *network) grantFor(o *overlap) (found *grant) {
	n.grants = slices.DeleteFunc(n.grants, func(g *grant) bool { return !g.lasting && g.until+g.after < n.log.elapsed() })
	for _, g := range n.grants {
		if g.covers(o) && (found == nil || g.limit > found.limit || g.limit == found.limit && g.addr.IsValid()) {
			found = g
		}
	}
	return found
}

func (g *grant) covers(o *overlap) bool {
	isHost := func(k *kernel) bool { return g.host == "" || g.host == k.name }
	isApart := func(k *kernel) bool { return g.sides == nil || g.sides[k.mac] != g.sides[o.owners[0].mac] }
	began := g.from == 0 || g.until > g.from || g.lasting && o.since > g.from
	return began && (!g.addr.IsValid() || g.addr == o.addr) && slices.ContainsFunc(o.owners, isHost) && slices.ContainsFunc(o.owners, isApart)
}
