package announcer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

const (
	// CountPings pings at the rate of a default host check, and long enough to run into a typical ICMP rate limit.
	countedPings = 20
	countPause   = 25 * time.Millisecond
	// countTimeout is how long it waits for a first answer, so that it finds a host that is too slow for a witness.
	countTimeout = 3 * MaxRoundTrip
)

// A PingCount is how many pings a host has answered. None is sent to a host that does not answer ARP.
type PingCount struct{ Sent, Answered int }

// TooFew reports whether a Wire would watch the host by ARP or neighbor discovery instead.
func (c PingCount) TooFew() bool { return 4*c.Answered < 3*c.Sent }

// CountPings asks a host for h.Addr, which may be a floating address here, by ARP and then for half a second by
// ping. It waits up to 3 s for the first answer of each kind. The Wire must have [Options.Pings]. The error wraps
// ErrUnsupportedFamily or ErrNotSent, or is ErrClosed or the cause of ctx.
func (w *Wire) CountPings(ctx context.Context, source netip.Addr, h Host) (count PingCount, err error) {
	count, _, err = w.TimePings(ctx, source, h)
	return count, err
}

// TimePings is [Wire.CountPings], and also returns how long the host takes to answer.
func (w *Wire) TimePings(ctx context.Context, source netip.Addr, h Host) (count PingCount, roundTrip time.Duration, err error) {
	switch {
	case !w.sender.canPing():
		return count, 0, errors.New("count pings: the wire has no ping socket")
	case !w.family.has(source), !w.family.has(h.Addr):
		return count, 0, fmt.Errorf("ping %s from %s: %w", h.Addr, source, ErrUnsupportedFamily)
	}
	n, began := w.neighbors.of(h, source), time.Now()
	reply, err := w.resolve(ctx, n)
	if reply.mac == nil {
		return count, 0, err
	}
	g := w.neighbors.newPinger(h)
	defer w.neighbors.countAnswers(n.host.Addr, g)()
	for ; count.Sent < countedPings && err == nil; count.Sent++ {
		w.sender.pingWith(n.timePing(w.sender.nextSequence()), reply.mac, n.source, n.host.Addr)
		err = sleep(ctx, countPause)
	}
	if err == nil {
		roundTrip, err = w.awaitPings(ctx, n, reply.at.Add(countTimeout))
	}
	if roundTrip == 0 { // fall back on ARP, whose reply may really answer the request of an agent on this host
		roundTrip = reply.at.Sub(began)
	}
	count.Answered = min(int(g.count()), count.Sent) // that agent may ping the address too
	return count, roundTrip, err
}

// resolve returns a host's answer to a request, or the zero reply. It asks twice, because a frame may get lost.
func (w *Wire) resolve(ctx context.Context, n *neighbor) (reply, error) {
	began := time.Now()
	for _, timeout := range []time.Duration{10 * answerWindow, countTimeout} {
		err := w.neighbors.requestOne(ctx, n, urgentRank)
		for end := time.Now().Add(timeout); err == nil && time.Now().Before(end); {
			_, answered := n.replied.Get()
			if r := n.lastReply(); !r.at.Before(began) {
				return r, nil
			}
			err = sleepUntil(ctx, end, answered)
		}
		if err != nil {
			return reply{}, err
		}
	}
	return reply{}, nil
}

// awaitPings waits for the answers that are under way. It returns their round trip, or 0 if none has come by giveUp.
func (w *Wire) awaitPings(ctx context.Context, n *neighbor, giveUp time.Time) (roundTrip time.Duration, err error) {
	for sent := time.Now(); err == nil; err = sleep(ctx, countPause) {
		roundTrip = n.roundTrip()
		if roundTrip > 0 {
			giveUp = sent.Add(roundTrip)
		}
		if time.Now().After(giveUp) {
			break
		}
	}
	return roundTrip, err
}
