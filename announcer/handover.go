package announcer

import (
	"context"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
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
	return w.sendProbes(ctx, pace.CheckClass, addr, n, w.probeTarget(owner))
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
	to := []net.HardwareAddr{w.probeTarget(successor), frame.Broadcast}                         // a switch may limit broadcasts, but not unicast
	return w.sendProbes(ctx, pace.FirstClass, addr, n, slices.CompactFunc(to, slices.Equal)...) // not a request: no host has the address now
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

// maxFrameAge is how old a ready or released frame may be. The frame can arrive
// before the receiver has learned from Consul that the handover has begun.
const maxFrameAge = time.Second

// maxProbes is how many frames with a nonce are kept beyond maxFrameAge, for a receiver that was paused or busy. An old
// frame cannot mislead, because each handover has its own nonce.
const maxProbes = 64

// A Handover receives the ready and released frames of one address. The owner and
// the successor both use one. Create it with [Wire.Handover] before the handover
// begins, because the first frame may arrive early, and close it after use. One
// goroutine at a time may wait for a frame.
type Handover struct {
	all    *probeListeners
	addr   netip.Addr
	probed latest.Wake // set by the reader goroutine after each probe
	closed sync.Once

	mu     sync.Mutex             // guards all following fields
	probes map[probeKey]time.Time // receive times, except for senders that have claimed the address since
}

// A probeKey identifies a probe that may be the ready or released frame of a handover.
type probeKey struct {
	mac   string // of the sender
	nonce Nonce
}

// AwaitReleased reports whether the owner has sent released in the handover n. It
// accepts a frame of the last second, else it waits for one until the timeout is over
// or ctx ends. A probe that an announcement of
// its sender followed does not count: the sender has the address.
//
// With a nonce, only a probe that carries it counts, from any MAC of another host. An
// owner of an older version sends none: with the zero Nonce any probe from the MAC of
// owner counts.
func (h *Handover) AwaitReleased(ctx context.Context, owner net.HardwareAddr, n Nonce, timeout time.Duration) bool {
	return h.await(ctx, timeout, func(p probeKey, _ time.Time) bool {
		return p.nonce == n && (n != Nonce{} || p.mac == string(owner))
	})
}

// AwaitReady reports whether the successor has sent ready in the handover n. It
// accepts a frame of the last second, else it waits for one until the timeout is over
// or ctx ends.
//
// With the zero Nonce any probe but a signal counts. A probe of a third station looks the same, so
// the result may only decide when to release the address.
func (h *Handover) AwaitReady(ctx context.Context, n Nonce, timeout time.Duration) bool {
	return h.await(ctx, timeout, func(p probeKey, _ time.Time) bool { return p.nonce == n || n == Nonce{} && p.nonce[0] != SignalMark })
}

// AwaitRecentReady waits for a ready frame with the nonce n until ctx ends. Unlike [Handover.AwaitReady] it ignores
// one that is more than a second old, for a sender that repeats the frame as long as it means it.
func (h *Handover) AwaitRecentReady(ctx context.Context, n Nonce) bool {
	return h.await(ctx, math.MaxInt64, func(p probeKey, at time.Time) bool { return p.nonce == n && time.Since(at) <= maxFrameAge })
}

// LastProbed returns when another host last probed the address outside a handover, or the zero Time. Probes that
// are older than a second may be forgotten.
func (h *Handover) LastProbed() (last time.Time) {
	h.mu.Lock()
	probes := maps.Clone(h.probes) // the lookup of a MAC may ask the kernel
	h.mu.Unlock()
	for p, at := range probes {
		if p.nonce == (Nonce{}) && at.After(last) && !h.all.own.mayBeOwn(net.HardwareAddr(p.mac)) {
			last = at
		}
	}
	return last
}

func (h *Handover) await(ctx context.Context, timeout time.Duration, matches func(probeKey, time.Time) bool) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for !h.take(matches) {
		select {
		case <-h.probed:
		case <-timer.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// take removes the probes that match, so that each counts once. It reports whether one was recent or had a nonce.
func (h *Handover) take(matches func(probeKey, time.Time) bool) (recent bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.probes, func(p probeKey, at time.Time) bool {
		if !matches(p, at) {
			return false
		}
		recent = recent || p.nonce != (Nonce{}) || time.Since(at) <= maxFrameAge
		return true
	})
	return recent
}

// Close ends the subscription. It may be called more than once.
func (h *Handover) Close() { h.closed.Do(func() { h.all.unsubscribe(h.addr, h) }) }

// recordProbe records a probe for the address. Signals are recorded too, but only for maxFrameAge: an older agent may
// choose a handover nonce that begins with SignalMark.
func (h *Handover) recordProbe(m message) {
	h.mu.Lock()
	many := len(h.probes) >= maxProbes
	maps.DeleteFunc(h.probes, func(p probeKey, at time.Time) bool {
		return (many || p.nonce == Nonce{} || p.nonce[0] == SignalMark) && time.Since(at) > maxFrameAge
	})
	h.probes[probeKey{string(m.MAC), m.Nonce}] = m.received
	h.mu.Unlock()
	h.probed.Set()
}

// recordClaim removes the probes of a station that now claims the address.
func (h *Handover) recordClaim(mac net.HardwareAddr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.probes, func(p probeKey, _ time.Time) bool { return p.mac == string(mac) })
}
