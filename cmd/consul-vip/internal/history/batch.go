package history

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/cause"
)

// together is the longest pause between addresses that move together.
const together = 250 * time.Millisecond

// batch collects entries, one for all addresses that move together. The zero batch is empty.
type batch struct {
	entries []pending
	open    map[likeness]int   // the entry that further addresses may join
	latest  map[netip.Addr]int // the last entry of each address
	last    time.Time          // of the last add
}

// likeness is what the addresses of one entry share.
type likeness struct {
	kind     kind
	from, to string
	cause    cause.Cause
	detail   string
}

// pending is an entry that may still grow.
type pending struct {
	likeness
	first, last time.Time
	down        *Milliseconds
	addrs       []netip.Addr
}

// add adds an address at the time now. It never joins an entry ahead of its own previous one.
func (b *batch) add(l likeness, addr netip.Addr, down *Milliseconds, now time.Time) {
	if b.open == nil {
		b.open, b.latest = map[likeness]int{}, map[netip.Addr]int{}
	}
	i, open := b.open[l]
	if previous, again := b.latest[addr]; !open || (again && previous >= i) ||
		now.Sub(b.entries[i].last) > together || len(b.entries[i].addrs) == maxAddresses {
		i, b.entries = len(b.entries), append(b.entries, pending{likeness: l, first: now})
	}
	p := &b.entries[i]
	p.last, p.down, p.addrs = now, longer(p.down, down), append(p.addrs, addr)
	b.open[l], b.latest[addr], b.last = i, i, now
}

// finish returns the entries.
func (b *batch) finish() (entries []entry) {
	for _, p := range b.entries {
		e := entry{Kind: p.kind, Time: stamp(p.first), From: p.from, To: p.to, Cause: p.cause, Detail: clip(p.detail), Down: p.down}
		slices.SortFunc(p.addrs, netip.Addr.Compare)
		for _, addr := range p.addrs {
			e.Addresses = append(e.Addresses, addr.String())
		}
		entries = append(entries, e)
	}
	return entries
}
