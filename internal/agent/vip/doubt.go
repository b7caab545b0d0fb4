package vip

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

const (
	// doubtInterval is the time between two probes, and so the longest time with two owners once a replaced host is connected again.
	doubtInterval = 70 * time.Millisecond
	// lastProbes is how many probes are still sent once a witness answers again. More would delay the announcement beyond half a
	// second.
	lastProbes = 3
	// doubtRate limits the probes of all addresses in a second.
	doubtRate = 1000
)

// doubt is the state of a lock's holder that hears neither a witness nor Consul. Either the switch has stalled, or this host
// alone is cut off and has been replaced. So the address stays bound, but is probed instead of announced.
type doubt struct {
	segment    *segment
	pace       *rate.Limiter // limits the probes of all addresses
	serving    func() bool   // reports whether this host serves the address
	reannounce latest.Wake   // begins the announcements anew
	ended      func()        // tells the elector that a doubt has ended

	lasts    atomic.Bool
	probedAt atomic.Pointer[time.Time] // when the probes of a doubt last ended; nil: there were none

	// Owned by the goroutine of Run.
	checked time.Time // a silence that began before this time starts no new doubt, unless Consul fails
	cancel  context.CancelFunc
	done    sync.WaitGroup
}

// follow begins a doubt when the link falls silent, and when Consul fails during a silence.
func (d *doubt) follow(lock lockView) {
	since := d.segment.link.SilentSince()
	if since.IsZero() || d.lasts.Load() || (!since.After(d.checked) && !lock.Outage()) || !d.serving() {
		return
	}
	if !d.segment.source().IsValid() || d.segment.witnesses("").None() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	d.checked, d.cancel = time.Now(), cancel
	d.lasts.Store(true)
	d.done.Go(func() {
		if lock.Confirm(ctx, lock.Now()) == nil {
			cancel()
		}
	})
	d.done.Go(func() {
		defer cancel()
		if clock.Sleep(ctx, doubtInterval) { // ask Consul first: if only this link is broken, probes would delay the failover
			d.probeUntilHeard(ctx, since)
			d.probedAt.Store(new(time.Now()))
			defer d.reannounce.Set() // a client may have given up on the address
		}
		d.lasts.Store(false)
		d.ended()
	})
}

// stop ends a doubt, and joins its goroutines.
func (d *doubt) stop() {
	if d.cancel != nil {
		d.cancel()
	}
	d.done.Wait()
}

// within reports whether a doubt has ended lately. Consul's gossip may end the session many seconds after a stall.
func (d *doubt) within(age time.Duration) bool {
	at := d.probedAt.Load()
	return at != nil && time.Since(*at) < age
}

// probeUntilHeard probes the address until shortly after a silence has ended. A successor's answer arrives as a claim.
func (d *doubt) probeUntilHeard(ctx context.Context, silentSince time.Time) {
	s := d.segment
	for left := lastProbes; left > 0 && d.pace.Wait(ctx) == nil && d.serving(); clock.Sleep(ctx, doubtInterval) {
		heard := s.witnessedSince(ctx, silentSince)
		_ = s.wire().Probe(ctx, s.config().Addr()) // the wire logs a frame that it cannot send
		if heard && left == lastProbes {
			s.askMembers(ctx)
		}
		if heard {
			left--
		}
	}
}
