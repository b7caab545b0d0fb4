package announcer

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"
)

const (
	// enoughSamples in the last minute allow a proof of four rounds on a link without loss. Once there are that many,
	// the interval grows by slowdown.
	enoughSamples = 600
	slowdown      = 4

	// lossRate is the number of frames per second of all loss measurements of a Wire
	// together. With more hosts each is asked more rarely.
	lossRate = 200

	// Up to maxMissed missing answers in a row count as lost. A host
	// that misses more is down, and is asked once per awayPause.
	maxMissed = 5
	awayPause = time.Second

	// checkedPause is how often a measurement tests whether a host check has ended.
	checkedPause = time.Second
)

// MeasureLoss asks a host for its own address, from source, until ctx ends (nil) or the Wire
// is closed (ErrClosed). From the answers Prove knows how many frames the link to the host
// loses, and how many rounds it needs. The host is asked once per interval until that is
// known well, and then a quarter as often, and not at all while CheckHost asks it. It must
// have a MAC. The error wraps ErrUnsupportedFamily for an address of another family.
//
// All measurements of a Wire share 200 frames per second.
//
// Deprecated: switches punish that many ARP frames. A Wire with [Options.Pings] measures the loss while it waits for
// an owner, and Prove needs only five more rounds where the loss is unknown.
func (w *Wire) MeasureLoss(ctx context.Context, source netip.Addr, host Host, interval time.Duration) error {
	switch {
	case !w.family.has(source), !w.family.has(host.Addr):
		return fmt.Errorf("loss of the link to %s from %s: %w", host.Addr, source, ErrUnsupportedFamily)
	case len(host.MACs) == 0, interval <= 0:
		return fmt.Errorf("loss of the link to %s: no MAC or interval", host.Addr)
	}
	others := w.neighbors.measured.Add(1) - 1
	defer w.neighbors.measured.Add(-1)
	// Measurements that begin together are staggered, also against a host check with the same interval.
	if err := sleep(ctx, interval/4+time.Duration(others)*time.Second/lossRate); err != nil {
		return nil
	}
	n := w.neighbors.of(host, source)
	sampler := lossSampler{neighbors: w.neighbors, neighbor: n}
	for {
		if n.checked() { // its answers tell the same
			if err := sleep(ctx, checkedPause); err != nil {
				return nil
			}
			continue
		}
		asked := time.Now()
		err := w.neighbors.requestOne(ctx, n, normalRank)
		if err != nil && !transient(err) {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		if err := sleep(ctx, w.lossPause(host.MACs[0], interval, sampler.missed)); err != nil {
			return nil
		}
		sampler.count(asked, err == nil)
	}
}

// lossPause is how long to wait for an answer, and until the host is asked again.
func (w *Wire) lossPause(mac net.HardwareAddr, interval time.Duration, missed int) time.Duration {
	switch samples, _ := w.neighbors.losses.count(mac, time.Now()); {
	case missed == maxMissed:
		interval = max(interval, awayPause)
	case samples >= enoughSamples:
		interval *= slowdown
	}
	return max(interval, time.Duration(w.neighbors.measured.Load())*time.Second/lossRate)
}
