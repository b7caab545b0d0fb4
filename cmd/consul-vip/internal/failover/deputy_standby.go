package failover

import (
	"cmp"
	"context"
	"slices"
	"time"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// answerTime is how long a standby waits for an answer to its poll.
	answerTime = 100 * time.Millisecond
	// holderQuiet is how long nobody bids after a signal of the lock's holder, and bidderQuiet after a better bid.
	holderQuiet = time.Second
	bidderQuiet = 100 * time.Millisecond
)

// standby is what a host knows that does not serve the address.
type standby struct {
	loss   Loss            // zero while the address is served, as far as this host knows
	found  time.Time       // when this host learned of the loss
	polled time.Time       // of a poll that has no answer yet
	quiet  time.Time       // no bid before then
	vetoed bool            // no bid until Consul answers, or a member serves
	dead   time.Time       // DeadSince of the last verdict of the host check
	gone   map[string]bool // members that have ceased to serve, and were not heard since
	bid    *signal         // while it is being sent
	asked  bool            // for vetoes, since the loss
	late   time.Duration   // the pause after the latest bind that took too long
	warned bool            // of the lack of a witness
}

// served notes that a host has the address.
func (s *standby) served(by station) {
	s.loss, s.polled, s.asked, s.warned = Loss{}, time.Time{}, false, false
	delete(s.gone, by.node)
}

// lose notes that the address has lost its server, unless that is known.
func (s *standby) lose(l Loss) {
	if s.gone == nil {
		s.gone = map[string]bool{}
	}
	s.gone[l.From] = true
	if s.loss.Cause == "" || s.loss.Cause == Unanswered {
		s.loss, s.found = l, time.Now()
	}
}

// standBy is the step of a host that does not serve the address.
func (d *Deputy) standBy(ctx context.Context, s Standing, failing bool) time.Duration {
	keys, _ := d.locks.State()
	server := d.lastServer(keys)
	if s.Dead != "" && s.Dead == server.node && s.DeadSince != d.standby.dead {
		d.standby.dead = s.DeadSince
		d.standby.lose(Loss{From: s.Dead, Cause: HostDead, Since: s.DeadSince})
	}
	if !d.lacksConsul(ctx, failing || d.standby.loss.Cause != "") {
		d.standby = standby{dead: d.standby.dead, quiet: d.standby.quiet}
		d.watch("")
		if failing {
			return interval
		}
		return idle
	}
	d.watch(server.node)
	if d.standby.loss.Cause == "" {
		return d.poll(ctx, server)
	}
	if !d.mayBid(keys, s) {
		return interval
	}
	fit, group, _ := d.inGroup(keys, s)
	ahead := keys.Ahead(d.name, d.locks.Node(), func(node string) bool { return d.standby.gone[node] })
	due := d.standby.found.Add(bidDelay(ahead, len(keys.Members), fit, group))
	if wait := max(time.Until(due), time.Until(d.standby.quiet)); wait > 0 {
		return min(wait, interval)
	}
	own := signal{kind: bid, unfit: !fit, value: uint32(keys.Index)}
	if d.standby.loss.Cause == Unanswered && !d.standby.asked {
		_ = d.send(ctx, own)
		d.standby.asked, d.standby.quiet = true, time.Now().Add(vetoTime)
		return vetoTime
	}
	d.bid(ctx, keys, server, own)
	return 0
}

// lastServer returns the host that was last known to have the address: by the wire during this outage, else by the keys.
func (d *Deputy) lastServer(keys *leasestate.State) station {
	if s := d.server.Load(); s != nil && (d.alone || d.ServedElsewhere()) {
		return *s
	}
	d.server.Store(nil)
	if _, owner := keys.Owner(d.name); owner != d.locks.Node() {
		return station{node: owner}
	}
	return station{}
}

// poll asks for the address if its server has not been heard lately. That finds a dead process, whose host answers.
func (d *Deputy) poll(ctx context.Context, server station) time.Duration {
	if d.standby.polled.IsZero() {
		if wait := time.Until(server.at.Add(d.period() + answerTime)); wait > 0 {
			return min(wait, interval)
		}
		_ = d.link.Wire.Probe(ctx, d.addr)
		d.standby.polled = time.Now()
	}
	if wait := time.Until(d.standby.polled.Add(answerTime)); wait > 0 {
		return wait
	}
	d.standby.lose(Loss{From: server.node, Cause: Unanswered, Since: d.standby.polled})
	return 0
}

// mayBid reports whether this host may bind the address, as far as it knows.
func (d *Deputy) mayBid(keys *leasestate.State, s Standing) bool {
	return s.Able && !d.standby.vetoed && forbidden(keys, d.name, d.locks.Node()) == nil
}

// standbyHears handles a signal for a host that does not serve the address.
func (d *Deputy) standbyHears(ctx context.Context, s Standing, from station) {
	keys, _ := d.locks.State()
	fit, group, _ := d.inGroup(keys, s)
	self := d.self(*cmp.Or(d.standby.bid, &signal{unfit: !fit})) // both bidders must compare the same two signals
	switch from.kind {
	case serving:
		d.standby.served(from)
		d.standby.vetoed = false
		if from.unfit && fit && group != elsewhere && d.mayBid(keys, s) && d.lacksConsul(ctx, true) {
			_ = d.send(ctx, signal{kind: offer})
		}
	case stopped:
		if server := d.server.Load(); server == nil || slices.Equal(server.mac, from.mac) || !d.ServedElsewhere() {
			d.server.Store(&station{mac: from.mac, node: from.node})
			d.standby.lose(Loss{From: from.node, Cause: Stopped, Since: from.at})
		}
	case holding, giveWay:
		d.standby.quiet, d.standby.vetoed = from.at.Add(holderQuiet), false
	case bid:
		if outbids(from, self) {
			d.standby.quiet = later(d.standby.quiet, from.at.Add(bidderQuiet))
		}
	case veto:
		if from.value == tail(self.mac) && !d.standby.vetoed {
			d.standby.vetoed = true
			d.log.Warn("not taking over without Consul, because a member knows that this host may not have the address", "node", from.name())
		}
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
