package netif

import (
	"bytes"
	"context"
)

const (
	// anyLink is the index of an IdentityChanged that may concern several links.
	anyLink = 0

	// maxCoalesced limits how many events one IdentityChanged covers, so that a steady
	// stream of events cannot delay it for ever.
	maxCoalesced = 100
)

// changes collects the identity changes that are not reported yet.
type changes struct {
	pending bool
	index   int // of the only interface concerned, or anyLink
	events  int // datagrams received since the first change
}

func (c *changes) add(index int) {
	if c.pending && c.index != index {
		index = anyLink
	}
	c.pending, c.index = true, index
}

// reportIdentity sends one event for all noted changes, unless more events are queued:
// a change often comes as a burst, and each event makes the receiver list links,
// addresses and routes anew.
func (w *watcher) reportIdentity(ctx context.Context) error {
	if !w.identity.pending {
		return nil
	}
	w.identity.events++
	if w.identity.events < maxCoalesced && w.queued() {
		return nil
	}
	e := IdentityChanged{Index: w.identity.index}
	w.identity = changes{}
	return w.send(ctx, e)
}

// queued reports whether receive would return at once.
func (w *watcher) queued() bool {
	some, _ := queued(w.host.events) // after an error, such as EINTR, report at once
	return some
}

// noteAddress records a change of one of the host's own addresses.
func (w *watcher) noteAddress(a address) {
	switch {
	case a.own():
		// The MACs of all links depend on which links have an address.
		w.identity.add(anyLink)
	case !a.floating() && perLink(a.prefix.Addr()):
		w.identity.add(a.index)
	}
}

// noteRoute records a change of a default route.
func (w *watcher) noteRoute(r route) {
	switch {
	case r.bits != 0:
	case len(r.hops) == 1:
		w.identity.add(r.hops[0].index)
	default:
		w.identity.add(anyLink)
	}
}

// noteLink records a change of a link that may affect an identity. The kernel removes the
// routes of a link that goes down without reporting them.
func (w *watcher) noteLink(last, l link, removed bool) {
	if removed || last.index != l.index || last.up() != l.up() ||
		last.lower != l.lower || last.master != l.master || last.bonded != l.bonded ||
		!bytes.Equal(last.mac, l.mac) || !bytes.Equal(last.permanent, l.permanent) {
		w.identity.add(anyLink)
	}
}
