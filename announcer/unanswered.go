package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// Unanswered asks a host for its own address for 50 ms, and reports whether it has sent no frame meanwhile. It is false
// if the host cannot be asked. No witness is asked, so the result is never a proof of release.
func (w *Wire) Unanswered(ctx context.Context, source netip.Addr, h Host) bool {
	heardSince := func(t time.Time) bool {
		return slices.ContainsFunc(h.MACs, func(mac net.HardwareAddr) bool { return w.HeardSince(mac, t) })
	}
	heard, sent := w.asks(w.withoutFrames(ctx), w.neighborsAmong(Witnesses{Others: []Host{h}}, source), heardSince)
	return sent && !heard && len(h.MACs) > 0 && ctx.Err() == nil
}
