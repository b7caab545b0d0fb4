package announcer

import (
	"context"
	"net/netip"
	"time"
)

// Answers reports whether a host answers for h.Addr, which may be a floating address. It pings the host, and turns to ARP
// for 50 ms if that has no answer; with a budget, ARP waits for its frames until ctx ends. The result is true if the host
// cannot be asked. No witness is asked, so false is never a proof of release.
func (w *Wire) Answers(ctx context.Context, source netip.Addr, h Host) bool {
	ns, began := w.neighborsAmong(Witnesses{Others: []Host{h}}, source), time.Now()
	if len(ns) == 0 || len(h.MACs) == 0 {
		return true
	}
	answered := func(since time.Time) bool { return !ns[0].lastSeen().Before(since) }
	_, sent := w.asks(ctx, ns, answered)
	return answered(began) || (!sent && ctx.Err() == nil)
}
