package agent

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/config"
)

// lossKey names a measurement: what the link to another member loses.
type lossKey struct {
	link     *link
	addr     netip.Addr // the host's own
	macs     string     // of the host, the one to ask first
	from     netip.Addr // our own
	interval time.Duration
}

// updateMeasured starts and ends measurements, as the latest State of the keys asks for.
// Every member may have to prove that it has let an address go. Those who do not want
// their hosts to be checked do not want these frames either.
func (a *agent) updateMeasured() {
	wanted := map[lossKey]bool{}
	for on, interval := range a.lossIntervals() {
		keys, _ := a.keeper.State()
		here, _ := on.link.state.Get()
		for _, h := range here.Members(keys, on.family, "") {
			source := here.Identity.Source(h.Addr)
			if source.IsValid() && len(h.MACs) > 0 {
				wanted[lossKey{on.link, h.Addr, strings.Join(peer.FormatMACs(h.MACs), " "), source, interval}] = true
			}
		}
	}
	for key := range wanted {
		if a.measured[key] == nil {
			a.measured[key] = a.startMeasuring(key)
		}
	}
	for key, stop := range a.measured {
		if !wanted[key] {
			stop()
			delete(a.measured, key)
		}
	}
}

// linkFamily is a wire: that of a family on a link.
type linkFamily struct {
	link   *link
	family announcer.Family
}

// lossIntervals returns how often each wire asks another member: as often as the host
// check of its addresses that asks most often.
func (a *agent) lossIntervals() map[linkFamily]time.Duration {
	intervals := map[linkFamily]time.Duration{}
	asks := func(link *link, addr netip.Addr, interval time.Duration) {
		on := linkFamily{link, announcer.Of(addr)}
		if before, ok := intervals[on]; !ok || interval < before {
			intervals[on] = interval
		}
	}
	for addr, s := range a.slots {
		if cfg := s.vip.cfg(); cfg.Takeover != config.TakeoverStrict && cfg.HostCheck.Misses > 0 {
			asks(s.vip.link, addr, cfg.HostCheck.Interval)
		}
	}
	for key := range a.checks.running { // the owner of IPv6 addresses may be checked by ARP
		asks(key.link, key.addr, key.check.Interval)
	}
	return intervals
}

// startMeasuring starts a measurement.
func (a *agent) startMeasuring(key lossKey) (stop context.CancelFunc) {
	host := announcer.Host{Addr: key.addr, MACs: peer.ParseMACs(strings.Fields(key.macs))}
	return a.background.spawn(func(ctx context.Context) error {
		if err := key.link.wire.Use(key.addr); err != nil {
			return err
		}
		err := key.link.wire.MeasureLoss(ctx, key.from, host, key.interval)
		if errors.Is(err, announcer.ErrClosed) {
			return nil // the wire tells the loop itself
		}
		return err
	})
}
