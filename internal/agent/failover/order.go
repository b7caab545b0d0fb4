package failover

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/report/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// A full queue can hold a frame for longer than a bid or a clearance takes. So both go on until two things are true:
//
//  1. A station has answered a request that was sent behind the signals. Of two contenders, the one whose signals reached
//     the switch later has then heard the other one.
//  2. No other member has bid lately. One that should yield may not have heard of that yet. It signals until it yields or
//     binds the address, and then says at once that it serves.

// bidEnds is how long after a member's last bid it is known whether that member has bound the address. The time beyond
// bindWithin is for a queue that grows.
const bidEnds = 3 * bindWithin

// quickAnswer is how long an answer takes on an idle network.
const quickAnswer = time.Millisecond

// otherBids remembers the latest bid of another member. It is safe for concurrent use.
type otherBids struct{ last atomic.Pointer[time.Time] }

// note records a signal if it is a bid.
func (b *otherBids) note(from station) {
	if last := b.last.Load(); from.said.kind == kindBid && (last == nil || from.at.After(*last)) {
		b.last.Store(&from.at)
	}
}

// endedBy reports whether all bids had ended by a time, up to which the signals are read.
func (b *otherBids) endedBy(t time.Time) bool {
	last := b.last.Load()
	return last == nil || t.Sub(*last) >= bidEnds
}

// A flush waits for a station's answer to a request behind some signals.
type flush struct {
	deputy   *Deputy
	stations announcer.Witnesses
	began    time.Time
}

// begin sends the request behind the signals so far. Earlier answers no longer count.
func (f *flush) begin(ctx context.Context) {
	f.began = time.Now()
	f.done(ctx)
}

// done is [announcer.Wire.Flushed]. It is true if this host has no address to ask from.
func (f *flush) done(ctx context.Context) bool {
	source := f.deputy.source()
	return !source.IsValid() || f.deputy.link.Wire.Flushed(ctx, source, f.stations, f.began)
}

// heardInTime reports whether each other contender would notice a bid and a bind of this host before it binds the address
// itself. An agent of 0.5.0 follows neither rule, so beside one this host's port must not be busy.
func (d *Deputy) heardInTime(ctx context.Context, keys *leasestate.State, previous station) bool {
	if peer.AllAwaitBids(keys, d.addr, d.cluster.locks.Node(), previous.node) {
		return true
	}
	w, began := d.witnesses(), time.Now()
	hosts := slices.Concat([]announcer.Host{w.Gateway, d.hostOf(previous)}, w.Named, w.Others)
	answered := func(h announcer.Host) bool { // there is no time to ask them in turns
		f := flush{d, announcer.Witnesses{Others: []announcer.Host{h}}, began}
		return h.Addr.IsValid() && f.done(ctx)
	}
	for ; time.Since(began) < answerWindow; time.Sleep(quickAnswer) {
		if slices.ContainsFunc(hosts, answered) {
			return true
		}
	}
	return false
}

// witnesses returns the gateways and the other members.
func (d *Deputy) witnesses() announcer.Witnesses {
	keys, _ := d.cluster.locks.State()
	here, _ := d.link.State()
	return here.Witnesses(keys, announcer.Of(d.addr), "")
}

// hostOf returns the host of a member, to be asked at the MAC from which it was heard.
func (d *Deputy) hostOf(s station) announcer.Host {
	keys, _ := d.cluster.locks.State()
	here, _ := d.link.State()
	return peer.AskedAt(here.Member(keys, s.node, announcer.Of(d.addr)), s.mac)
}
