package vip

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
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
	lasts    atomic.Bool
	probedAt atomic.Pointer[time.Time] // when the probes of a doubt last ended; nil: there were none

	// Owned by the goroutine of Run.
	checked time.Time // a silence that began before this time starts no new doubt, unless Consul fails
	cancel  context.CancelFunc
	done    sync.WaitGroup
}

// follow begins a doubt when the link falls silent, and when Consul fails during a silence.
func (d *doubt) follow(v *VIP, h heldLock) {
	since := v.Link().SilentSince()
	if since.IsZero() || d.lasts.Load() || (!since.After(d.checked) && !h.Outage()) || !v.Serving() {
		return
	}
	if !v.segment.source().IsValid() || v.segment.witnesses("").None() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	d.checked, d.cancel = time.Now(), cancel
	d.lasts.Store(true)
	d.done.Go(func() {
		if h.Confirm(ctx, h.Now()) == nil {
			cancel()
		}
	})
	d.done.Go(func() {
		defer cancel()
		if clock.Sleep(ctx, doubtInterval) { // ask Consul first: if only this link is broken, probes would delay the failover
			probeUntilHeard(ctx, v, since)
			d.probedAt.Store(new(time.Now()))
			defer v.reannounce.Set() // a client may have given up on the address
		}
		d.lasts.Store(false)
		v.election.update()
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
func probeUntilHeard(ctx context.Context, v *VIP, silentSince time.Time) {
	s := &v.segment
	for left := lastProbes; left > 0 && v.env.doubtPace.Wait(ctx) == nil && v.Serving(); clock.Sleep(ctx, doubtInterval) {
		heard := s.witnessedSince(ctx, silentSince)
		_ = s.wire().Probe(ctx, v.Config().Addr()) // the wire logs a frame that it cannot send
		if heard && left == lastProbes {
			s.askMembers(ctx)
		}
		if heard {
			left--
		}
	}
}
