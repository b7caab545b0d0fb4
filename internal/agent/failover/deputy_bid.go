package failover

import (
	"context"
	"slices"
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
	// After a gap of bidPause between two signals, the count starts again: other bidders have stopped waiting.
	bidPause = 100 * time.Millisecond
	// busyPause is how long a host waits whose port is too busy to bid. Another member's bid and proof fit into it.
	busyPause = 2*bidderQuiet + announcer.UnmeasuredSilence
	// bidTimeout ends a bid whose proof makes no progress, as without a witness. It outlasts the second for which
	// a proof pauses after some lost answers, and the silence after that.
	bidTimeout = 1200*time.Millisecond + announcer.UnmeasuredSilence
	// After such a bid the proof runs alone, until it succeeds. The pauses between these proofs grow to longestRetry.
	longestRetry = 4 * time.Second
	// proofLasts is how long after such a proof a bid may begin without another one.
	proofLasts = 50 * time.Millisecond
)

// runBid binds the address if a proof shows that the previous owner has released it, and nobody answers or objects meanwhile.
func (d *Deputy) runBid(ctx context.Context, keys *leasestate.State, previous station, own signal) {
	if !d.heardInTime(ctx, keys, previous) { // its bids would only hold the others off
		d.standby.quietUntil = time.Now().Add(busyPause)
		return
	}
	release, ok := d.address.Reserve()
	if !ok {
		d.standby.quietUntil = time.Now().Add(bidderQuiet)
		return
	}
	defer release()
	frames := int64(min(d.messenger.frames(), bidFrames))
	if d.cluster.bidSlots.Acquire(ctx, frames) != nil {
		return
	}
	defer d.cluster.bidSlots.Release(frames)
	ctx, cancel := context.WithTimeout(ctx, d.proofTimeout())
	var proving sync.WaitGroup
	defer proving.Wait()
	defer cancel()
	proved := make(chan bool, 1)
	suspects := d.suspects(previous)
	needless := len(suspects) == 1 && d.stillDead(previous) || time.Since(d.standby.provedAt) < proofLasts
	proving.Go(func() { proved <- needless || d.prove(ctx, suspects...) })

	loss := d.standby.loss
	d.standby.ownBid = &own
	defer func() { d.standby.ownBid, d.standby.binding = nil, false }()
	lastSent, won := d.repeatBid(ctx, own, previous, proved)
	valid := func() bool { // the link may have become a dead end while the proof waited for a witness
		d.standby.binding = d.address.Standing().Able && d.bidStands(ctx) && d.cluster.locks.Now()-lastSent <= bindWithin
		return d.standby.binding
	}
	switch {
	case won && d.heardInTime(ctx, keys, previous) && d.address.StandIn(loss, valid):
		d.generation++
		d.otherOwner.Store(nil)
		d.owner = ownerState{since: d.address.Standing().Since, generation: d.generation, lockless: true, firstIndex: keys.Locks[d.name].Index}
	case won: // the bind was too slow; pause, or this host's bids would keep the others from bidding
		d.standby.backoff = min(max(2*d.standby.backoff, bindWithin), 2*interval)
		d.standby.quietUntil = later(d.standby.quietUntil, time.Now().Add(d.standby.backoff))
	case d.standby.vetoed, ctx.Err() == context.Canceled:
	case d.standby.loss.Cause != "" && !time.Now().Before(d.standby.quietUntil):
		if d.standby.unwitnessed == 0 && !d.warnOfSize() {
			d.log.Warn("not taking over without Consul, because no witness answers")
		}
		d.standby.awaitWitness()
	}
}

// warnOfSize warns if the cluster may be too large for a bid, and reports whether it is. Any goroutine may call it.
func (d *Deputy) warnOfSize() bool {
	keys, _ := d.cluster.locks.State()
	here, _ := d.link.State()
	err := here.Oversize(keys, d.addr)
	if err != nil {
		d.log.Warn("the cluster may be too large for a takeover without Consul", "reason", err)
	}
	return err != nil
}

// stillDead reports whether the host check has just found the previous owner silent while a witness answered. That is as
// good as a proof.
func (d *Deputy) stillDead(previous station) bool {
	s := d.address.Standing()
	return s.Dead == previous.node && time.Now().Before(s.DeadUntil)
}

// prove reports whether the previous owners have released the address. Their silence counts only if a witness answers.
func (d *Deputy) prove(ctx context.Context, nodes ...string) bool {
	ctx, cancel := context.WithTimeout(ctx, d.proofTimeout())
	defer cancel()
	var owners []announcer.Host
	for _, node := range slices.Compact(nodes) {
		owners = append(owners, d.hostOf(station{node: node, mac: d.signalsFrom(node)}))
	}
	proof, err := d.link.Wire.Prove(ctx, announcer.ProofConfig{
		Addr: d.addr, Source: d.source(), Owners: owners, Witnesses: d.witnesses(),
		Pause: d.address.Standing().Pause, Timeout: d.proofTimeout(),
	})
	return err == nil && proof.By != announcer.ProvedBySilence
}

// proofTimeout is bidTimeout with room for the pause that a silence has to outlast.
func (d *Deputy) proofTimeout() time.Duration { return bidTimeout + d.address.Standing().Pause }

// canProve reports whether a proof could end: this host knows the owner's own address on the segment, or a witness.
func (d *Deputy) canProve(keys *leasestate.State, owner station) bool {
	here, _ := d.link.State()
	family := announcer.Of(d.addr)
	return here.Member(keys, owner.node, family).Addr.IsValid() || !here.Witnesses(keys, family, "").None()
}

// repeatBid repeats a bid until it has been heard often enough, no other bid goes on, and the proof is complete. It returns
// when the last signal was sent, and false as soon as the bid is lost.
func (d *Deputy) repeatBid(ctx context.Context, s signal, previous station, proved <-chan bool) (lastSent time.Duration, won bool) {
	queues := flush{deputy: d, stations: d.witnesses()}
	queues.stations.Others = append(queues.stations.Others, d.hostOf(previous)) // it may have left, and be the only one to answer
	lastSent = d.cluster.locks.Now()
	for sent, lapsed := 1, false; !won; sent++ {
		gap := d.cluster.locks.Now() - lastSent
		lastSent += gap
		switch {
		case gap > bidPause:
			sent, lapsed = 1, false
		case gap > bidLapse && !lapsed: // the others wait longer only after this signal, so flush again
			sent, lapsed = min(sent, bidProbes), true
		}
		if d.messenger.send(ctx, s) != nil {
			return 0, false
		}
		if sent == bidProbes {
			queues.begin(ctx)
		}
		select {
		case ok := <-proved:
			proved = nil
			if !ok {
				d.bidStands(ctx) // notes a claim that has ended the proof
				return 0, false
			}
		default:
		}
		time.Sleep(spacingAfter(gap))
		flushed, read := sent >= bidProbes && queues.done(ctx), time.Now()
		if !d.bidStands(ctx) {
			return 0, false
		}
		won = proved == nil && flushed && d.bids.endedBy(read) && d.cluster.locks.Now()-lastSent < bindWithin
	}
	return lastSent, true
}

// spacingAfter returns how long a bidder listens after a signal that came a gap after the one before. A process that is short
// of CPU runs in brief slices, and has to bind the address in the slice of its last signal.
func spacingAfter(gap time.Duration) time.Duration {
	if gap >= bindWithin {
		return quickAnswer
	}
	return bidSpacing
}

// bidStands handles all frames that have arrived, and reports whether the bid still stands.
func (d *Deputy) bidStands(ctx context.Context) bool {
	read := d.link.Wire.CatchUp(ctx, d.addr)
	for {
		select {
		case h := <-d.signals.C():
			d.onSignal(ctx, h)
		case c := <-d.claims.Claims():
			d.onClaim(ctx, c)
		default:
			if !read {
				d.standby.quietUntil = later(d.standby.quietUntil, time.Now().Add(bindWithin))
			}
			return ctx.Err() == nil && d.standby.loss.Cause != "" && !d.standby.vetoed && time.Now().After(d.standby.quietUntil)
		}
	}
}
