package announcer

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/evidence"
)

const (
	// enoughSamples in the last minute allow a proof of four rounds on a link without loss. Once there are that many,
	// the interval grows by slowdown.
	enoughSamples = 600
	slowdown      = 4

	// lossRate is the number of frames per second of all loss measurements of a Wire
	// together. With more hosts each is asked more rarely.
	lossRate = 200

	// awayPause is how often a host is asked that has missed maxMissed answers.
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

// checked reports whether a host check watches the host.
func (n *neighbor) checked() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.watchers) > 0
}

// unwitnessedAfter is how long Witnessed stays true without any frame, if there is a budget and the witnesses drop pings.
const unwitnessedAfter = 4 * time.Second

// Witnessed reports whether this host hears any other station. It asks the witnesses, and waits 70 ms at most, or longer
// if they are known to be slow or this process is late. Unlike in a proof, every station counts. With a budget it only
// pings, because its caller cannot wait for frames.
//
// Deprecated: Use [Wire.Hears]. Witnessed also counts containers behind a bridge of this host, which need no network.
func (w *Wire) Witnessed(ctx context.Context, source netip.Addr, ws Witnesses) bool {
	hosts, began := w.neighbors.witnesses(ws, source).all(), time.Now()
	heardSince := func(t time.Time) bool { return w.LastHeard().After(t) }
	if !w.sender.budget.Limited() {
		heard, _ := w.neighbors.ask(ctx, hosts, true, heardSince)
		return heard
	}
	for range askWindows {
		pinged := false
		for _, n := range hosts[:min(len(hosts), maxAsked)] {
			pinged = w.neighbors.ping(n) && !n.pinged().answered.IsZero() || pinged
		}
		if sleep(ctx, answerWindow) != nil || heardSince(began) {
			break
		}
		if !pinged {
			return time.Since(w.LastHeard()) < unwitnessedAfter
		}
	}
	return heardSince(began) || awaitSlow(ctx, hosts, func() bool { return heardSince(began) })
}

// Counts returns the number of frames received so far, by verdict.
//
// Deprecated: Set [Options.Tally], and use [Tally.Counts].
func (w *Wire) Counts() map[Verdict]uint64 { return w.receiver.tally.Counts() }

// WitnessedSilence is the part of a silence in which a proof waits for the answers of a witness.
//
// Deprecated: Use [UnmeasuredSilence], which is the whole silence.
const WitnessedSilence = silentProbes * answerWindow

// LoneSilence is the corresponding part if there is no witness.
//
// Deprecated: Use [UnmeasuredSilence], which is the whole silence.
const LoneSilence = evidence.LoneFactor * WitnessedSilence

// LastHeard returns when the last frame from another host was received, or the zero
// Time. It calls [Options.Own], as a rule for one MAC and once a second.
//
// Deprecated: Use [Wire.Hears] to test the link, or [Wire.ReceivedSince] for one host.
func (w *Wire) LastHeard() time.Time { return w.receiver.lastHeard() }

// lastHeard returns when the last frame from another host was received, or the zero Time.
func (r *receiver) lastHeard() time.Time {
	for own := map[mac48]bool{}; ; {
		mac, at := r.heard.latest(own)
		if mac == (mac48{}) || !r.own.mayBeOwn(mac[:]) {
			return at
		}
		own[mac] = true // of another interface of this host
	}
}
