package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// greetPause is how often a host check greets some other members, to know which of them answered before a silence.
const greetPause = 500 * time.Millisecond

// inquire sends the frames of the second half of an interval. The error is ErrClosed or the cause of ctx.
func (h *hostCheck) inquire(ctx context.Context, iv *interval, pinged bool) error {
	unread := pinged && !iv.heard && h.silence.intervals == 0 && !h.wire.pings.Idle()
	if h.hear(iv); iv.heard {
		return h.keepInTouch(ctx)
	}
	if pinged && (iv.void || unread) {
		return nil // it cannot be a miss, so it is not worth any ARP
	}
	iv.inquiry = h.silence.next(h.standing(pinged), iv.began)
	if iv.inquiry == noInquiry {
		return nil
	}
	h.findWitnesses()
	// A switch that limits the rate of ARP could drop each request to the host, and pass the later one to
	// the witness. So the host is asked again, and the witness right behind it.
	iv.again = time.Now()
	h.wire.ping(h.neighbor)
	if iv.usedARP = iv.inquiry != byPing; iv.usedARP {
		if err := h.echo(ctx, iv); err != nil {
			return err
		}
	}
	awaited := iv.inquiry != byARP && h.witnesses.ping()
	if !awaited {
		if err := h.askWitness(ctx, iv); err != nil {
			return err
		}
	}
	if err := h.askAround(ctx, iv); err != nil || !awaited {
		return err
	}
	if err := h.await(ctx, iv, iv.length*3/4, true); err != nil || iv.heard || iv.void || h.witnesses.seen(iv.again) {
		return err
	}
	return h.askWitness(ctx, iv) // it may limit pings
}

func (h *hostCheck) standing(pinged bool) standing {
	c := h.config
	return standing{
		misses:      c.Misses,
		established: h.state.Heard >= c.Misses,
		drops:       !pinged,
		doubted:     h.state.Since.Sub(h.neighbor.pinged().answered) > 2*c.Interval,
		needed:      h.state.Dead && (c.Needed == nil || c.Needed(time.Since(h.silence.dead))),
	}
}

// echo asks the host by ARP.
func (h *hostCheck) echo(ctx context.Context, iv *interval) error {
	_, err := h.wire.echo(ctx, h.neighbor, urgentOrdinal)
	if notAsked(err) {
		iv.void = true
		return nil
	}
	return err
}

// askWitness asks a witness by ARP.
func (h *hostCheck) askWitness(ctx context.Context, iv *interval) error {
	iv.usedARP = true
	return h.witnesses.ask(ctx, iv.again)
}

// findWitnesses reads the witnesses again.
func (h *hostCheck) findWitnesses() {
	all := h.config.Witnesses()
	ws := h.wire.newWitnesses(all, h.config.Source, h.config.Host, func(mac net.HardwareAddr) bool {
		// Cloned hosts have inner bridges of the same MAC.
		return h.config.Host.Has(mac) && !slices.ContainsFunc(all.Others, func(o Host) bool { return o.Has(mac) })
	})
	ws.next, ws.asked = h.witnesses.next, h.witnesses.asked
	h.witnesses = ws
}

// keepInTouch greets the gateway and some other members, if that is due. So it is known beforehand which drop pings.
func (h *hostCheck) keepInTouch(ctx context.Context) error {
	now := time.Now()
	if h.wire.pings == nil || now.Sub(h.greeted) < greetPause {
		return nil
	}
	h.greeted = now
	h.findWitnesses()
	ws, since := h.witnesses, now.Add(-greetPause/2) // another check may have greeted them
	if ws.gatewayMet() && !ws.gateway.lastSeen().After(since) {
		if _, err := h.wire.greet(ctx, ws.gateway); err != nil {
			return err
		}
	}
	_, err := ws.greetOthers(ctx, since, 0)
	return err
}

// askAround asks, from the first miss on, for the canary, and other members as long as their silence would prevent
// a verdict.
func (h *hostCheck) askAround(ctx context.Context, iv *interval) error {
	missed := h.silence.missed
	if missed == 0 {
		return nil
	}
	if past := missed - (h.config.Misses+1)/2; past >= 0 && !h.state.Dead && h.cutOff() {
		byARP, err := h.witnesses.greetOthers(ctx, h.halfway, past)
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
	if canary.Addr = canary.Addr.Unmap(); canary.Wire == nil {
		canary.Wire = h.wire
	}
	h.follow(canary)
	w := canary.Wire
	if h.listener == nil {
		return nil
	}
	if w.pings != nil && w.family.has(canary.Source) {
		w.sendPing(to, canary.Source, canary.Addr) // any answer is a frame of the host
		if iv.inquiry != byARP {
			return nil
		}
	}
	iv.usedARP = true
	err := w.transmit(ctx, 0, func(own net.HardwareAddr) Outbound {
		return w.protocol.probe(to, own, canary.Source, canary.Addr, netip.Addr{})
	})
	if notAsked(err) {
		iv.void = true
		return nil
	}
	return err
}
