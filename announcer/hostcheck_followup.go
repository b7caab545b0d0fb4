package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/heartbeat"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// ask sends the frames of an interval, and reports whether the host is watched by ping.
//
// A switch that limits the rate of ARP could drop each request to the host, and pass a later one to the witness. So the
// witness is asked right after the host.
func (h *hostCheck) ask(ctx context.Context, iv *interval) (pinged bool, err error) {
	unread := h.silentFor() == 1 && !h.wire.receiver.pingsIdle() // the missing answer may only be unread, so spend no ARP yet
	pinged = h.wire.neighbors.ping(h.neighbor)
	if h.silentFor() > 0 {
		iv.followUp = h.silence.next(h.facts(pinged), iv.began)
	}
	if unread && pinged {
		iv.followUp = min(iv.followUp, byPing)
	}
	iv.usedARP = iv.followUp > byPing
	if iv.usedARP || !pinged {
		err = h.request(ctx, iv)
	}
	if err != nil || iv.followUp == noFollowUp {
		return pinged, err
	}
	h.findWitnesses()
	if iv.followUp == byARP || !h.witnesses.ping() {
		iv.usedARP = true
		if err := h.witnesses.ask(ctx, iv.res, iv.began); err != nil {
			return pinged, err
		}
	}
	return pinged, h.askAround(ctx, iv)
}

func (h *hostCheck) facts(pinged bool) hostFacts {
	c, s := h.config, h.judge.State()
	roundTrip := h.neighbor.roundTrip() // on a slow link the caller's takeover is slow too, so give it longer
	return hostFacts{
		State:   s,
		awaited: h.judge.Awaited(),
		capped:  h.wire.sender.budget.Limited(),
		drops:   !pinged,
		doubted: s.Since.Sub(h.neighbor.pinged().answered) > 2*c.Interval,
		needed:  s.Dead() && (c.Needed == nil || c.Needed(max(time.Since(s.Died)-2*roundTrip, 0))),
	}
}

// request asks the host by ARP.
func (h *hostCheck) request(ctx context.Context, iv *interval) error {
	_, err := h.wire.neighbors.request(ctx, iv.res, h.neighbor, urgentRank)
	return iv.noteUnsent(err)
}

// noteUnsent notes that a frame was not sent, and returns any other error.
func (iv *interval) noteUnsent(err error) error {
	if transient(err) {
		iv.unsent = true
		return nil
	}
	return err
}

// findWitnesses updates the witnesses, because members come and go.
func (h *hostCheck) findWitnesses() {
	all := h.config.Witnesses()
	ws := newWitnesses(h.wire.neighbors, all, h.config.Source, h.config.Host, func(mac net.HardwareAddr) bool {
		// A MAC that another member has too does not identify the host: cloned machines share the MACs of their bridges.
		return h.config.Host.Has(mac) && !slices.ContainsFunc(all.Others, func(o Host) bool { return o.Has(mac) })
	})
	ws.cursors, ws.otherWires = h.witnesses.cursors, h.config.Others
	h.witnesses = ws
}

// refreshWitnesses pings the gateways and some members twice a second. When the host falls silent, the check then
// already knows which of them were up, and which drop pings.
func (h *hostCheck) refreshWitnesses(ctx context.Context, iv *interval) error {
	now := time.Now()
	if !h.wire.sender.canPing() || now.Sub(h.refreshed) < heartbeat.RefreshPause {
		return nil
	}
	h.refreshed = now
	h.findWitnesses()
	h.witnesses.warnIfSlow()
	hosts := append(h.witnesses.metGateways(), h.witnesses.someMembers(0)...)
	_, err := h.witnesses.refresh(ctx, iv.res, now.Add(-heartbeat.RefreshPause/2), hosts...) // another check may have pinged them
	return err
}

// askAround asks for the fallback from the first miss on. It also asks other members, to rule out a partition.
func (h *hostCheck) askAround(ctx context.Context, iv *interval) error {
	s := h.judge.State()
	if s.Missed == 0 {
		return nil
	}
	// Count intervals, not misses: on a congested link misses are confirmed late, and the members will answer late too.
	if s.Intervals > s.Half() && !s.Dead() && (s.Missed < s.Half() || h.judge.CutOff(h.members())) {
		byARP, err := h.witnesses.refresh(ctx, iv.res, iv.began, h.witnesses.someMembers(h.silence.batch)...)
		h.silence.batch++
		if err != nil {
			return err
		}
		iv.usedARP = iv.usedARP || byARP
	}
	if h.config.Fallback == nil {
		return nil
	}
	return h.askFallback(ctx, iv)
}

// askFallback asks the host for one of its floating addresses.
func (h *hostCheck) askFallback(ctx context.Context, iv *interval) error {
	fallback, to := h.config.Fallback(), h.config.Host.MACs[0]
	fallback.Addr = fallback.Addr.Unmap()
	if fallback.Wire == nil {
		fallback.Wire = h.wire
	}
	h.listenTo(fallback)
	w := fallback.Wire
	if h.listener == nil {
		return nil
	}
	h.judge.AskedFallback(time.Now())
	if w.sender.canPing() && w.family.has(fallback.Source) {
		w.sender.ping(to, fallback.Source, fallback.Addr) // hear notices the answer, as it does any frame of the host
		if iv.followUp != byARP {
			return nil
		}
	}
	iv.usedARP = true
	encode := func(own net.HardwareAddr) frame.Frame {
		return w.sender.probeOrCopy(to, own, fallback.Source, fallback.Addr, netip.Addr{})
	}
	if w.sender.budget != h.wire.sender.budget { // each family has its own
		return iv.noteUnsent(w.sender.sendOne(ctx, pace.CheckClass, encode))
	}
	return iv.noteUnsent(w.sender.send(ctx, iv.res, normalRank, encode))
}
