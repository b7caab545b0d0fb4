package failover

import (
	"context"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// A bid is at least bidProbes signals, bidSpacing apart. They take longer than bindWithin, so a later bidder is still
	// probing when an earlier one has bound the address.
	bidProbes  = 10
	bidSpacing = 3 * time.Millisecond
	bindWithin = 20 * time.Millisecond
	// bidPause is a gap between two signals after which the earlier ones count no more.
	bidPause = 100 * time.Millisecond
	// bidTimeout ends a bid whose proof makes no progress, as without a witness. It outlasts the second for which
	// a proof pauses after a few lost answers.
	bidTimeout = 1250 * time.Millisecond
)

// bid binds the address if a proof shows that its last server has let it go, and meanwhile nobody answers or objects.
func (d *Deputy) bid(ctx context.Context, keys *leasestate.State, last station, own signal) {
	release, ok := d.address.Reserve()
	if !ok {
		d.standby.quiet = time.Now().Add(bidderQuiet)
		return
	}
	defer release()
	select {
	case d.bids <- struct{}{}:
		defer func() { <-d.bids }()
	case <-ctx.Done():
		return
	}
	ctx, cancel := context.WithTimeout(ctx, bidTimeout)
	var proving sync.WaitGroup
	defer proving.Wait()
	defer cancel()
	proved := make(chan bool, 1)
	proving.Go(func() { proved <- d.prove(ctx, keys, last) })

	loss := d.standby.loss
	d.standby.bid = &own
	defer func() { d.standby.bid = nil }()
	probed, won := d.repeatBid(ctx, own, proved)
	valid := func() bool { return d.unopposed(ctx) && d.locks.Now()-probed <= bindWithin }
	switch {
	case won && d.address.StandIn(loss, valid):
		d.generation++
		d.server.Store(nil)
		d.service = service{since: d.address.Standing().Since, generation: d.generation, lockless: true, index: keys.Locks[d.name].Index}
	case won: // if this host stays too slow, its bids must not keep the others quiet
		d.standby.late = min(max(2*d.standby.late, bindWithin), 2*interval)
		d.standby.quiet = later(d.standby.quiet, time.Now().Add(d.standby.late))
	case d.standby.loss.Cause != "" && !time.Now().Before(d.standby.quiet):
		d.standby.quiet = time.Now().Add(interval)
		if !d.standby.vetoed && !d.standby.warned && ctx.Err() != context.Canceled {
			d.standby.warned = true
			d.log.Warn("not taking over without Consul, because no witness answers")
		}
	}
}

// prove reports whether the last server has let the address go, by its own answer or beside a witness's.
func (d *Deputy) prove(ctx context.Context, keys *leasestate.State, last station) bool {
	here, _ := d.link.State()
	family := announcer.Of(d.addr)
	proof, err := d.link.Wire.Prove(ctx, announcer.ProofConfig{
		Addr: d.addr, Source: here.Identity.Source(d.addr), Timeout: bidTimeout,
		Owners: []announcer.Host{here.Member(keys, last.node, family)}, Witnesses: here.Witnesses(keys, family, ""),
	})
	return err == nil && proof.By != announcer.ProvedBySilence
}

// repeatBid repeats a bid until it has been heard often enough and the proof is complete. It returns when the last signal
// was sent, and false as soon as the bid is lost.
func (d *Deputy) repeatBid(ctx context.Context, s signal, proved <-chan bool) (probed time.Duration, won bool) {
	for sent := 0; proved != nil || sent < bidProbes; sent++ {
		now := d.locks.Now()
		if now-probed > bidPause {
			sent = 0
		}
		probed = now
		if d.send(ctx, s) != nil {
			return 0, false
		}
		select {
		case ok := <-proved:
			proved = nil
			if !ok {
				d.unopposed(ctx) // notes a claim that has ended the proof
				return 0, false
			}
		default:
		}
		time.Sleep(bidSpacing)
		if !d.unopposed(ctx) {
			return 0, false
		}
	}
	return probed, true
}

// unopposed handles all frames that have arrived, and reports whether the bid still stands.
func (d *Deputy) unopposed(ctx context.Context) bool {
	read := d.link.Wire.CatchUp(ctx, d.addr)
	for {
		select {
		case h := <-d.signals.C():
			d.onSignal(ctx, h)
		case c := <-d.claims.Claims():
			d.onClaim(c)
		default:
			if !read {
				d.standby.quiet = later(d.standby.quiet, time.Now().Add(bindWithin))
			}
			return ctx.Err() == nil && d.standby.loss.Cause != "" && !d.standby.vetoed && time.Now().After(d.standby.quiet)
		}
	}
}
