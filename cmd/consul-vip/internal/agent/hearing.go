package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
)

// followHearing looks once a second whether a link hears the gateway or another member. It counts the
// looks, not the time, which also passes while this process does not run.
const (
	hearingInterval = time.Second
	// deadEndAfter silent looks in a row make a link a dead end for the addresses of others, until as many
	// have found somebody. So an owner is ahead of all others when a whole segment is back, and nothing
	// moves.
	deadEndAfter = 3
	// ownerAfter silent looks do so for the addresses that this host has itself. Consul needs less time to
	// remove a member whose host has died: the owner must not hand over to that one.
	ownerAfter = 12
)

var errDeadEnd = errors.New("it hears neither the gateway nor another member on the wire")

// hearing knows whether a link hears any other host. One that is up may lead nowhere: a switch may block
// the port, and a bridge stays up by its virtual machines when its cable is out. It is safe for
// concurrent use.
type hearing struct {
	owner, standby atomic.Bool // it is a dead end: for the addresses that this host has, and for others
}

// unfit returns why other hosts should serve an address rather than this one; nil: they need not.
func (h *hearing) unfit(owner bool) error {
	if h.owner.Load() || (!owner && h.standby.Load()) {
		return errDeadEnd
	}
	return nil
}

// set reports whether anything differs.
func (h *hearing) set(owner, standby bool) (differs bool) {
	a, b := h.owner.Swap(owner), h.standby.Swap(standby)
	return a != owner || b != standby
}

// followHearing looks whether the link hears anybody, until ctx ends.
func (a *agent) followHearing(ctx context.Context, l *link) error {
	silent, heard := 0, deadEndAfter // looks in a row
	deadEnd := false
	for ctx.Err() == nil {
		hears, gateway := a.hears(ctx, l)
		if hears {
			silent, heard = 0, heard+1
		} else {
			silent, heard = silent+1, 0
		}
		deadEnd = silent >= deadEndAfter || (deadEnd && heard < deadEndAfter)
		if ctx.Err() == nil && l.hearing.set(gateway && silent >= ownerAfter, deadEnd) {
			a.hearingChanged.Set()
		}
		select {
		case <-time.After(hearingInterval):
		case <-ctx.Done():
		}
	}
	return nil
}

// hears asks whether the link hears the gateway or another member, by any family. Where nobody could
// answer, it does. It also reports whether there is a gateway that has ever answered: without one, all
// other hosts may have died.
func (a *agent) hears(ctx context.Context, l *link) (hears, gateway bool) {
	keys, _ := a.keeper.State()
	here, _ := l.state.Get()
	asked := false
	for _, f := range []announcer.Family{announcer.IPv4, announcer.IPv6} {
		w := here.Witnesses(keys, f, "")
		addr := w.Gateway.Addr
		if !addr.IsValid() && len(w.Others) > 0 {
			addr = w.Others[0].Addr
		}
		source := here.Identity.Source(addr)
		if !addr.IsValid() || !source.IsValid() || !l.wire.Uses(f) {
			continue
		}
		if l.wire.Hears(ctx, source, w) {
			return true, true
		}
		asked, gateway = true, gateway || l.wire.Met(w.Gateway.Addr)
	}
	return !asked || !here.up, gateway
}

// onHearing tells the locks of all links whether this host hears anybody.
func (a *agent) onHearing() {
	for _, l := range a.links {
		log := a.log.With("interface", l.name, "addresses", len(a.vipsOn(l)))
		deadEnd := l.hearing.standby.Load()
		switch {
		case deadEnd && !l.deadEndTold:
			log.Warn("this host hears neither the gateway nor another member, others go first")
		case !deadEnd && l.deadEndTold:
			log.Info("this host hears others again")
			state, _ := l.state.Get()
			state.renewed++ // a switch that blocked the port has dropped all announcements
			l.state.Set(state)
		}
		l.deadEndTold = deadEnd
		a.updateLocks(l)
	}
}
