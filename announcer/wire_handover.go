package announcer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
	"github.com/consul-vip/consul-vip/internal/latest"
)

// A Nonce identifies one handover. Its ready and released frames carry it where receivers of
// a probe ignore it: as target hardware address (RFC 5227, section 2.1.1: it SHOULD be
// zero), or as an option (RFC 3971, section 5.3.2). No other probe can then be taken for one of them. The zero Nonce
// is none: the frames are plain probes.
type Nonce [frame.MACLen]byte

// SendReady tells the owner that this host is ready to take addr over. It sends one
// probe to the owner's MAC, or to everybody if owner is nil, not the MAC of a
// single station, or this host's own. The owner's kernel answers the probe.
//
// It blocks until the frame is sent. The error wraps ErrUnsupportedFamily
// or ErrNotSent, or is ErrClosed or the cause of ctx.
func (w *Wire) SendReady(ctx context.Context, addr netip.Addr, owner net.HardwareAddr, n Nonce) error {
	return w.sendProbes(ctx, pace.CheckLane, addr, n, w.probeTarget(owner))
}

// SendReleased tells the segment that this host has removed addr. It sends one
// probe to the MAC of the successor, unless successor is nil, not the MAC of a single
// station, or this host's own, and one to everybody. A station probes only for an
// address that it does not have (RFC 5227, section 2.1.1). The successor receives
// them with [Handover.AwaitReleased].
//
// It blocks and fails as [Wire.SendReady] does. The broadcast is sent even if the
// first probe fails.
func (w *Wire) SendReleased(ctx context.Context, addr netip.Addr, successor net.HardwareAddr, n Nonce) error {
	to := []net.HardwareAddr{w.probeTarget(successor), frame.Broadcast}                        // a switch may limit broadcasts, but not unicast
	return w.sendProbes(ctx, pace.FirstLane, addr, n, slices.CompactFunc(to, slices.Equal)...) // nobody answers these
}

// Probe asks all stations whether they have addr. A [Listener] receives the answers as claims. It blocks and fails
// as [Wire.SendReady] does.
func (w *Wire) Probe(ctx context.Context, addr netip.Addr) error {
	return w.sendProbes(ctx, pace.ProbeLane, addr, Nonce{}, frame.Broadcast)
}

// sendProbes sends a probe for addr that carries n to each MAC, even if one fails.
func (w *Wire) sendProbes(ctx context.Context, lane pace.Lane, addr netip.Addr, n Nonce, macs ...net.HardwareAddr) error {
	addr, err := w.family.unmap(addr)
	if err != nil {
		return err
	}
	res, err := w.sender.reserve(ctx, pace.Demand{Lane: lane, Frames: len(macs)})
	if err != nil {
		return err
	}
	defer res.Release()
	for _, to := range macs {
		encode := func(own net.HardwareAddr) frame.Frame { return w.sender.protocol.NonceProbe(to, own, addr, n) }
		err = errors.Join(err, w.sender.send(ctx, res, normalRank, encode))
	}
	return err
}

// probeTarget returns the MAC to send probes to, or broadcast where mac cannot be
// probed directly. A probe to this host's own MAC would prove nothing.
func (w *Wire) probeTarget(mac net.HardwareAddr) net.HardwareAddr {
	if !IsStation(mac) || w.own.mayBeOwn(mac) {
		return frame.Broadcast
	}
	return mac
}

// Handover subscribes to the ready and released frames of addr.
func (w *Wire) Handover(addr netip.Addr) *Handover {
	h := &Handover{all: w.probes, addr: addr.Unmap(), probed: latest.NewWake(), probes: map[probeKey]time.Time{}}
	w.probes.subscribe(h.addr, h)
	return h
}
