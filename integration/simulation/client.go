package simulation

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// client is a station that hears everybody. Whenever an address may have another
// owner, it asks for the address, and everybody who has it answers: one question
// must never have two answers. The network's mutex guards it.
type client struct {
	net      *network
	overlaps map[netip.Addr]*overlap
	ended    map[netip.Addr]*overlap  // the last one of each address
	longest  map[string]time.Duration // of the overlaps, by their excuse
	violated func(format string, args ...any)
	judge    func(*overlap)               // what no excuse explains
	trails   map[netip.Addr][]string      // the owners of each address, one after the other
	claimed  map[netip.Addr]time.Duration // when a machine other than its owner last claimed it
	movedAt  map[netip.Addr]time.Duration
	gaps     gaps

	chronicle *chronicle // nil: the history is not judged
}

// overlap is a time in which an address has two owners.
type overlap struct {
	addr   netip.Addr
	owners []*kernel
	since  time.Duration
	until  time.Duration
	grant  *grant
	timer  *time.Timer

	overdue bool          // it has outlasted its excuse, and one owner keeps the address
	unheard time.Duration // when the owners last could not hear each other
}

func newClient(n *network) *client {
	return &client{net: n, overlaps: map[netip.Addr]*overlap{}, ended: map[netip.Addr]*overlap{}, longest: map[string]time.Duration{},
		trails: map[netip.Addr][]string{}, claimed: map[netip.Addr]time.Duration{}, movedAt: map[netip.Addr]time.Duration{}, gaps: newGaps()}
}

// owners returns the hosts that answer for an address.
func (c *client) owners(addr netip.Addr) (owners []*kernel) {
	for _, k := range c.net.kernels {
		if k.answers(addr) {
			owners = append(owners, k)
		}
	}
	return owners
}

// lookAll asks for every address.
func (c *client) lookAll() {
	seen := map[netip.Addr]bool{}
	for _, k := range c.net.kernels {
		for addr := range k.addresses {
			if !seen[addr] {
				seen[addr] = true
				c.look(addr)
			}
		}
	}
	for addr := range c.overlaps {
		c.look(addr)
	}
}

// look asks for an address.
func (c *client) look(addr netip.Addr) {
	owners := c.owners(addr)
	c.chronicle.note(c.net, addr)
	c.gaps.note(addr, len(owners) > 0, c.net.log.elapsed())
	c.noteClaims(addr)
	if trail := c.trails[addr]; len(owners) == 1 && (len(trail) == 0 || trail[len(trail)-1] != owners[0].name) {
		c.noteMove(addr, owners[0])
	}
	if c.net.strangers[addr] != nil && len(owners) > 0 {
		c.net.needs.note(excuseNamed(besideStranger), addr)
	}
	before := c.overlaps[addr]
	switch {
	case before != nil && len(owners) < 2:
		c.end(before)
	case before == nil && len(owners) >= 2:
		c.begin(&overlap{addr: addr, owners: owners, since: c.net.log.elapsed()})
	}
}

// noteClaims notes whether a machine other than its owner has an address.
func (c *client) noteClaims(addr netip.Addr) {
	if c.overlaps[addr] != nil || c.net.hasClaimant(addr) {
		c.claimed[addr] = c.net.log.elapsed()
	}
}

// outcomeAfter is how long after two owners it is clear which one remains. The later one may unbind the address until
// Consul confirms its lock.
const outcomeAfter = time.Second

// noteMove counts a move to the host that alone answers for an address. Of two owners, only the outcome counts.
func (c *client) noteMove(addr netip.Addr, to *kernel) {
	now, o := c.net.log.elapsed(), cmp.Or(c.overlaps[addr], c.ended[addr])
	returned := o != nil && to.addresses[addr].added < c.movedAt[addr]
	if returned && o.until == 0 {
		time.AfterFunc(outcomeAfter, func() {
			c.net.mu.Lock()
			defer c.net.mu.Unlock()
			c.look(addr)
		})
	}
	if returned && (o.until == 0 || now-o.until < outcomeAfter) {
		return
	}
	c.trails[addr], c.movedAt[addr] = append(c.trails[addr], to.name), now
}

func (c *client) begin(o *overlap) {
	c.overlaps[o.addr] = o
	c.net.log.add("client", "two owners of %s: %s", o.addr, names(o.owners))
	c.judge(o)
	o.grant = c.net.grantFor(o)
	if last := c.ended[o.addr]; o.grant == nil && last != nil && (o.continues(last) || o.reappears(last)) {
		o.grant = last.grant
	}
	if o.grant == nil {
		c.violated("two hosts answer for %s: %s", o.addr, names(o.owners))
		return
	}
	c.net.needs.note(o.grant.excuse, o.addr)
	o.timer = time.AfterFunc(o.grant.limit, func() {
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		switch {
		case c.overlaps[o.addr] != o:
		case o.hasKeeper(c.net.log.elapsed()):
			o.overdue = true
			c.net.needs.note(excuseNamed(keepersApart), o.addr)
		default:
			c.violated("two hosts answer for %s for %s: %s; excuse: %s", o.addr, o.grant.limit, names(o.owners), o.grant.excuse.name)
		}
	})
}

func (c *client) end(o *overlap) {
	delete(c.overlaps, o.addr)
	o.until = c.net.log.elapsed()
	c.ended[o.addr] = o
	lasted := o.until - o.since
	c.net.log.add("client", "one owner of %s again after %s", o.addr, lasted)
	if o.timer != nil {
		o.timer.Stop()
	}
	if o.grant != nil {
		c.longest[o.grant.excuse.name] = max(c.longest[o.grant.excuse.name], lasted)
	}
}

// continues reports whether one of two owners has only handed the address over.
func (o *overlap) continues(last *overlap) bool {
	return o.since-last.until < undoTime && slices.ContainsFunc(o.owners, func(k *kernel) bool { return slices.Contains(last.owners, k) })
}

// reappears reports whether the client had only lost sight of two owners, whose excuse still lasts.
func (o *overlap) reappears(last *overlap) bool {
	boundAnew := func(k *kernel) bool { a := k.addresses[o.addr]; return a == nil || a.added > last.since }
	return last.grant != nil && o.since-last.since < last.grant.limit &&
		slices.Equal(o.owners, last.owners) && !slices.ContainsFunc(o.owners, boundAnew)
}

func names(kernels []*kernel) string {
	var names []string
	for _, k := range kernels {
		names = append(names, k.name)
	}
	return strings.Join(names, ", ")
}
