package failover

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/report/peer"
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

// flushed is [announcer.Wire.Flushed]. It is true if this host has no address to ask from.
func (d *Deputy) flushed(ctx context.Context, stations announcer.Witnesses, since time.Time) bool {
	source := d.source()
	return !source.IsValid() || d.link.Wire.Flushed(ctx, source, stations, since)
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
