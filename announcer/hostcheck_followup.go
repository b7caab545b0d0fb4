package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// refreshPause is how often a host check pings some witnesses, to know which of them answered before a silence.
const refreshPause = 500 * time.Millisecond

// askAgain sends the frames of the second half of an interval.
func (h *hostCheck) askAgain(ctx context.Context, iv *interval, pinged bool) error {
	unread := pinged && !iv.heard && h.silence.intervals == 0 && !h.wire.receiver.pingsIdle()
	if !iv.heard {
		h.hear(iv) // the reader may have caught up since
	}
	if iv.heard {
		return h.refreshWitnesses(ctx, iv)
	}
	if pinged && (iv.void || unread) {
		return nil // it cannot be a miss, so it is not worth any ARP
	}
	iv.followUp = h.silence.next(h.facts(pinged), iv.began)
	if iv.followUp == noFollowUp {
		return nil
	}
	h.findWitnesses()
	// A switch that limits the rate of ARP could drop each request to the host, and pass the later one to
	// the witness. So the host is asked again, and the witness right behind it.
	iv.again = time.Now()
	h.wire.neighbors.ping(h.neighbor)
	iv.usedARP = iv.followUp != byPing
	if iv.usedARP {
		if err := h.request(ctx, iv); err != nil {
			return err
		}
	}
	awaited := iv.followUp != byARP && h.witnesses.ping()
	if !awaited {
		if err := h.askWitness(ctx, iv); err != nil {
			return err
		}
	}
	if err := h.askAround(ctx, iv); err != nil || !awaited {
		return err
	}
	if err := h.awaitAnswer(ctx, iv, iv.length*3/4); err != nil || iv.heard || iv.void || h.witnesses.seen(iv.again) {
		return err
	}
	return h.askWitness(ctx, iv) // it may limit pings
}

func (h *hostCheck) facts(pinged bool) hostFacts {
	c := h.config
	return hostFacts{
		misses:      c.Misses,
		established: h.established(),
		drops:       !pinged,
		doubted:     h.state.Since.Sub(h.neighbor.pinged().answered) > 2*c.Interval,
		needed:      h.state.Dead && (c.Needed == nil || c.Needed(time.Since(h.silence.dead))),
	}
}

// request asks the host by ARP.
func (h *hostCheck) request(ctx context.Context, iv *interval) error {
	_, err := h.wire.neighbors.request(ctx, iv.res, h.neighbor, urgentRank)
	return iv.voidIfTransient(err)
}

// voidIfTransient makes the interval void if a frame was not sent, and returns any other error.
func (iv *interval) voidIfTransient(err error) error {
	if transient(err) {
		iv.void = true
		return nil
	}
	return err
}

// askWitness asks a witness by ARP.
func (h *hostCheck) askWitness(ctx context.Context, iv *interval) error {
	iv.usedARP = true
	return h.witnesses.ask(ctx, iv.res, iv.again)
}

// findWitnesses reads the witnesses again.
func (h *hostCheck) findWitnesses() {
	all := h.config.Witnesses()
	ws := newWitnesses(h.wire.neighbors, all, h.config.Source, h.config.Host, func(mac net.HardwareAddr) bool {
		// Cloned hosts have inner bridges of the same MAC.
		return h.config.Host.Has(mac) && !slices.ContainsFunc(all.Others, func(o Host) bool { return o.Has(mac) })
	})
	ws.cursors, ws.otherWires = h.witnesses.cursors, h.config.Others
	h.witnesses = ws
}

// refreshWitnesses pings the gateways and some other members, if that is due. So a later silence finds it known which of
// them are there, and which drop pings.
func (h *hostCheck) refreshWitnesses(ctx context.Context, iv *interval) error {
	now := time.Now()
	if !h.wire.sender.canPing() || now.Sub(h.refreshed) < refreshPause {
		return nil
	}
	h.refreshed = now
	h.findWitnesses()
	hosts := append(h.witnesses.metGateways(), h.witnesses.someMembers(0)...)
	_, err := h.witnesses.refresh(ctx, iv.res, now.Add(-refreshPause/2), hosts...) // another check may have pinged them
	return err
}

// askAround asks for the canary from the first miss on. It also asks other members while their silence would prevent
// a verdict.
func (h *hostCheck) askAround(ctx context.Context, iv *interval) error {
	missed := h.silence.missed
	if missed == 0 {
		return nil
	}
	if past := missed - (h.config.Misses+1)/2; past >= 0 && !h.state.Dead && h.cutOff() {
		byARP, err := h.witnesses.refresh(ctx, iv.res, h.halfway, h.witnesses.someMembers(past)...)
		if err != nil {
			return err
		}
		iv.usedARP = iv.usedARP || byARP
	}
	if h.config.Canary == nil {
		return nil
	}
	return h.askCanary(ctx, iv)
}

// askCanary asks the host for one of its floating addresses.
func (h *hostCheck) askCanary(ctx context.Context, iv *interval) error {
	canary, to := h.config.Canary(), h.config.Host.MACs[0]
	canary.Addr = canary.Addr.Unmap()
	if canary.Wire == nil {
		canary.Wire = h.wire
	}
	h.listenTo(canary)
	w := canary.Wire
	if h.listener == nil {
		return nil
	}
	if w.sender.canPing() && w.family.has(canary.Source) {
		w.sender.ping(to, canary.Source, canary.Addr) // any answer is a frame of the host
		if iv.followUp != byARP {
			return nil
		}
	}
	iv.usedARP = true
	encode := func(own net.HardwareAddr) frame.Frame {
		return w.sender.protocol.Probe(to, own, canary.Source, canary.Addr, netip.Addr{})
	}
	if w.sender.budget != h.wire.sender.budget { // each family has its own
		return iv.voidIfTransient(w.sender.sendOne(ctx, pace.CheckLane, encode))
	}
	return iv.voidIfTransient(w.sender.send(ctx, iv.res, normalRank, encode))
}
