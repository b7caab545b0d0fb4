package announcer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// CountPings sends countedPings at the rate of a usual host check, which exhausts the burst of a usual limit.
const (
	countedPings = 20
	countPause   = 25 * time.Millisecond
	countEchoes  = 2 // one may get lost
)

// A PingCount is how many pings a host has answered. None is sent to a host that does not answer an echo.
type PingCount struct{ Sent, Answered int }

// TooFew reports whether a Wire would watch the host by ARP or neighbor discovery instead.
func (c PingCount) TooFew() bool { return 4*c.Answered < 3*c.Sent }

// CountPings asks a host for h.Addr, which may be a floating address here, by echo and then for half a second by
// ping. The Wire must have [Options.Pings]. The error wraps ErrUnsupportedFamily or ErrNotSent, or is ErrClosed or the
// cause of ctx.
func (w *Wire) CountPings(ctx context.Context, source netip.Addr, h Host) (count PingCount, err error) {
	switch {
	case w.pings == nil:
		return count, errors.New("count pings: the wire has no ping socket")
	case !w.family.has(source), !w.family.has(h.Addr):
		return count, fmt.Errorf("ping %s from %s: %w", h.Addr, source, ErrUnsupportedFamily)
	}
	n := w.neighbors.of(h, source)
	for tries, answered := 0, false; !answered; tries++ {
		if tries == countEchoes {
			return count, nil
		}
		e, err := w.echo(ctx, n, urgentOrdinal)
		if err != nil {
			return count, err
		}
		if err := sleepUntil(ctx, time.Now().Add(10*answerWindow), e.heard); err != nil {
			return count, err
		}
		at, _ := n.lastAnswer()
		answered = !at.Before(e.at)
	}
	_, mac := n.lastAnswer()
	g := &pinger{host: h}
	w.pingers.add(n.host.Addr, g, func() {})
	defer w.pingers.remove(n.host.Addr, g)
	for ; count.Sent < countedPings && err == nil; count.Sent++ {
		w.sendPing(mac, n.source, n.host.Addr)
		err = sleep(ctx, countPause)
	}
	count.Answered = min(int(g.count()), count.Sent) // an agent on this host may ping the address too
	return count, err
}
