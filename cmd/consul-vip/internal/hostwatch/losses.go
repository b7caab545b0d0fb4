package hostwatch

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
)

// lossKey identifies a measurement of the frame loss to another member.
type lossKey struct {
	link     *link.Link
	addr     netip.Addr // the host's own
	macs     string     // the host's, in the order of probing
	from     netip.Addr // our own
	interval time.Duration
}

// updateMeasured starts and stops loss measurements. Any member may have to prove a release, so all are
// measured, except for addresses that have the host check turned off.
func (w *Watcher) updateMeasured() {
	wanted := map[lossKey]bool{}
	for on, interval := range w.lossIntervals() {
		keys, _ := w.cluster.State()
		here, _ := on.link.State()
		for _, h := range here.Members(keys, on.family, "") {
			source := here.Identity.Source(h.Addr)
			if source.IsValid() && len(h.MACs) > 0 {
				wanted[lossKey{on.link, h.Addr, strings.Join(peer.FormatMACs(h.MACs), " "), source, interval}] = true
			}
		}
	}
	for key := range wanted {
		if w.measured[key] == nil {
			w.measured[key] = w.startMeasuring(key)
		}
	}
	for key, stop := range w.measured {
		if !wanted[key] {
			stop()
			delete(w.measured, key)
		}
	}
}

// linkFamily identifies a wire.
type linkFamily struct {
	link   *link.Link
	family announcer.Family
}

// lossIntervals returns the probe interval of each wire: the shortest of its addresses' host checks.
func (w *Watcher) lossIntervals() map[linkFamily]time.Duration {
	intervals := map[linkFamily]time.Duration{}
	add := func(l *link.Link, addr netip.Addr, interval time.Duration) {
		on := linkFamily{l, announcer.Of(addr)}
		if before, ok := intervals[on]; !ok || interval < before {
			intervals[on] = interval
		}
	}
	for v := range w.addresses {
		if v.watched() {
			add(v.Link, v.Config.Addr(), v.Config.HostCheck.Interval)
		}
	}
	for key := range w.running { // the owner of IPv6 addresses may be checked by ARP
		add(key.link, key.addr, key.check.Interval)
	}
	return intervals
}

// startMeasuring starts a measurement.
func (w *Watcher) startMeasuring(key lossKey) (stop context.CancelFunc) {
	host := announcer.Host{Addr: key.addr, MACs: peer.ParseMACs(strings.Fields(key.macs))}
	return w.spawn(func(ctx context.Context) error {
		if err := key.link.Wire.Use(key.addr); err != nil {
			return err
		}
		err := key.link.Wire.MeasureLoss(ctx, key.from, host, key.interval)
		if errors.Is(err, announcer.ErrClosed) {
			return nil // the link reports a failure of its wire
		}
		return err
	})
}
