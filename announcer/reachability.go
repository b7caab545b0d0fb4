package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// maxMeetPause is the longest time between two requests of Meet.
const maxMeetPause = time.Minute

// Meet asks a host until it has answered once, with growing pauses. Call it for the gateway and each named witness,
// whose silence means something only if they have answered before. The error is ErrClosed or the cause of ctx; it wraps
// ErrUnsupportedFamily for an address of another family.
func (w *Wire) Meet(ctx context.Context, source, host netip.Addr) error {
	host, err := w.family.unmap(host)
	if err != nil {
		return err
	}
	n := w.neighbors.of(Host{Addr: host}, source)
	for pause := answerWindow; !w.Met(host); pause = min(2*pause, maxMeetPause) {
		if err := w.neighbors.requestOne(ctx, n, urgentRank); err != nil && !transient(err) {
			return err
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

// Met reports whether a host has ever answered for an address of its own.
func (w *Wire) Met(host netip.Addr) bool { return w.neighbors.lastMAC(host) != nil }

// Hears reports whether a witness has answered within about a second. If none has, it asks them and waits about 70 ms,
// or longer on a slow link or with a budget. Other stations do not count: containers behind a bridge of this host are
// heard without any network. If no frame can be sent, the silence proves nothing, and the result is true. Called each
// second, Hears also lets Prove know when the gateway fell silent.
func (w *Wire) Hears(ctx context.Context, source netip.Addr, ws Witnesses) bool {
	all := w.neighbors.witnesses(ws, source)
	hosts := all.all()
	answered := func(since time.Time) bool {
		if !anySeenAfter(hosts, since) && !w.sender.budget.Limited() { // with a budget, the checkers take too long to wait for them
			w.receiver.keepQuietIfDeaf(ctx)
		}
		return anySeenAfter(hosts, since)
	}
	lately := time.Second
	if !w.sender.budget.Limited() { // a caller that aligns its timer comes a little early, and must still ask
		lately -= latest.Slot
	}
	if !answered(time.Now().Add(-lately)) {
		if heard, sent := w.neighbors.ask(ctx, hosts, true, answered); !heard {
			return !sent
		}
	}
	all.followGateways(ctx)
	return true
}

// Unanswered asks a host for its own address for 50 ms and its last round trip, and reports whether it has sent no frame
// meanwhile. It is false if the host cannot be asked. No witness is asked, so the result is never a proof of release.
func (w *Wire) Unanswered(ctx context.Context, source netip.Addr, h Host) bool {
	heardSince := func(t time.Time) bool {
		return slices.ContainsFunc(h.MACs, func(mac net.HardwareAddr) bool { return w.ReceivedSince(mac, t) })
	}
	heard, sent := w.neighbors.ask(ctx, w.neighbors.witnesses(Witnesses{Others: []Host{h}}, source).all(), false, heardSince)
	return sent && !heard && len(h.MACs) > 0 && ctx.Err() == nil
}

// Answers reports whether a host answers for h.Addr, which may be a floating address. It pings the host, and turns to ARP
// for 50 ms if that has no answer; with a budget, ARP waits for its frames until ctx ends. The result is true if the host
// cannot be asked. No witness is asked, so false is never a proof of release.
func (w *Wire) Answers(ctx context.Context, source netip.Addr, h Host) bool {
	hosts, began := w.neighbors.witnesses(Witnesses{Others: []Host{h}}, source).all(), time.Now()
	if len(hosts) == 0 || len(h.MACs) == 0 {
		return true
	}
	answered := func(since time.Time) bool { return !hosts[0].lastSeen().Before(since) }
	if w.sender.budget.Limited() { // ARP may get no frame in time, so one lost ping must not decide
		if heard, _ := w.neighbors.ask(ctx, hosts, false, answered); heard {
			return true
		}
	}
	_, sent := w.neighbors.ask(ctx, hosts, true, answered)
	return answered(began) || (!sent && (ctx.Err() == nil || hosts[0].pinged().drops))
}

// Flushed reports whether a station has answered a request that was sent at t or later. Then all frames from before t have
// left this host's queue, and all that waited for this host at that moment have arrived. Otherwise it asks two of the
// stations, without waiting for them or for a budget: call it again every few milliseconds. Members count as a gateway does,
// because the queues are the same. The result is true if there is nobody to ask.
func (w *Wire) Flushed(ctx context.Context, source netip.Addr, stations Witnesses, t time.Time) bool {
	ws := w.neighbors.witnesses(stations, source)
	ws.gateways = ws.metGateways()
	all := ws.all()
	if len(all) == 0 || slices.ContainsFunc(all, func(n *neighbor) bool { return !n.lastReply().flushed.Before(t) }) {
		return true
	}
	first := 2 * int(max(time.Since(t), 0)/answerWindow)
	some := slices.Compact([]*neighbor{all[first%len(all)], all[(first+1)%len(all)]})
	_ = w.neighbors.requestAll(ctx, w.sender.budget.NoFrames(), urgentRank, some...) // the caller notices the end of ctx or of the Wire
	return false
}
