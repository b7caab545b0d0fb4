package link

import (
	"context"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// A link probes its witnesses every hearingInterval. It counts rounds, because time also passes during a pause.
const (
	hearingInterval = time.Second
	// A round beyond slowRound has waited for a witness that seemed slow. That wait counts towards the interval, or a
	// keeper would stop late. A wait for frames under max_arp_rate does not, nor does a long pause of the process.
	slowRound = hearingInterval / 4
	// After deadEndAfter silent rounds the link is a dead end for the addresses of others, until as many
	// rounds have had an answer. So owners rank first when a whole segment comes back, and nothing moves.
	deadEndAfter = 3
	// After ownerAfter silent rounds it is one for this host's own addresses too. By then Consul has removed a
	// member whose host has died, so the owner cannot hand over to it.
	ownerAfter = 12
	// Under max_arp_rate a round may take many seconds. One more than deadEndAfter is then enough, after this long.
	ownerAfterSlowRounds = 2 * ownerAfter * hearingInterval
)

// ErrDeadEnd means that a link is up but leads nowhere: a switch may block the port, and a bridge stays up
// through its virtual machines when its cable is out.
var ErrDeadEnd = cause.LostLink.Errorf("it hears neither the gateway nor another member on the wire")

// followHearing detects whether l is a dead end, until ctx ends.
func (s *Set) followHearing(ctx context.Context, l *Link) {
	silent, heard := 0, deadEndAfter // consecutive rounds
	deadEnd, heardAt := false, time.Now()
	for ctx.Err() == nil {
		keys, _ := s.Keys()
		began := time.Now()
		hears, conclusive := l.hears(ctx, keys)
		if hears {
			silent, heard, heardAt = 0, heard+1, time.Now()
		} else {
			silent, heard = silent+1, 0
		}
		deadEnd = silent >= deadEndAfter || (deadEnd && heard < deadEndAfter)
		long := silent >= ownerAfter || (silent > deadEndAfter && time.Since(heardAt) >= ownerAfterSlowRounds)
		if ctx.Err() == nil && l.SetDeadEnd(conclusive && long, deadEnd) {
			s.hearing.Set()
		}
		pause := hearingInterval
		switch took := time.Since(began); {
		case s.MaxARPRate > 0: // an early round would take the frames of the host check
		case took > slowRound && took < 2*hearingInterval:
			pause -= took
		case hears:
			pause = latest.Align(time.Now(), pause)
		}
		clock.Sleep(ctx, pause)
	}
}

// hears probes the witnesses, and is true if there are none. It asks each family's wire, which thereby learns when its
// gateway falls silent. conclusive reports whether a silence would show that the fault is this host's: a gateway or a
// named witness has answered before, or there are two other members, which publish whether they hear each other.
func (l *Link) hears(ctx context.Context, keys *leasestate.State) (hears, conclusive bool) {
	here, _ := l.state.Get()
	asked := false
	for _, f := range []announcer.Family{announcer.IPv4, announcer.IPv6} {
		w := here.Witnesses(keys, f, "")
		gateways := append([]announcer.Host{w.Gateway}, w.Named...)
		all := slices.DeleteFunc(slices.Concat(gateways, w.Others), func(h announcer.Host) bool { return !h.Addr.IsValid() })
		if len(all) == 0 || !here.Identity.Source(all[0].Addr).IsValid() || !l.Wire.Uses(f) {
			continue
		}
		conclusive = conclusive || len(w.Others) > 1
		if len(w.Others) == 0 { // beside a dead gateway they are all that is left, and a keeper depends on them
			w.Others = here.Former(keys, f)
		}
		asked, hears = true, l.Wire.Hears(ctx, here.Identity.Source(all[0].Addr), w) || hears
		conclusive = conclusive || slices.ContainsFunc(gateways, func(h announcer.Host) bool { return l.Wire.Met(h.Addr) })
	}
	return hears || !asked || !here.Up, conclusive
}

// isolatedAfter is how long a link must be silent before an owner probes the witnesses. Standbys probe an
// owner many times a second.
const isolatedAfter = time.Second

// lastHeard caches when a link last heard another station.
type lastHeard struct {
	at   time.Time // zero: nobody
	asOf time.Time
}

// HeardNobody reports whether no other station was heard for a while. Every address calls it each second,
// and the answer costs a dump of all interfaces, so it is cached for a quarter of a second.
func (l *Link) HeardNobody() bool {
	last := <-l.heard // the others wait for this read
	if time.Since(last.asOf) >= isolatedAfter/4 {
		last.at = l.Wire.LastHeard()
		last.asOf = time.Now() // a slow read also serves those that waited for it
	}
	l.heard <- last
	return time.Since(last.at) >= isolatedAfter
}

// DeadEnd returns [ErrDeadEnd] if other hosts should serve an address, which this host may own, or nil.
func (l *Link) DeadEnd(owner bool) error {
	if l.ownerDeadEnd.Load() || (!owner && l.standbyDeadEnd.Load()) {
		return ErrDeadEnd
	}
	return nil
}

// SetDeadEnd sets the result of [Link.DeadEnd], and reports whether that has changed.
func (l *Link) SetDeadEnd(owner, standby bool) (changed bool) {
	a, b := l.ownerDeadEnd.Swap(owner), l.standbyDeadEnd.Swap(standby)
	return a != owner || b != standby
}
