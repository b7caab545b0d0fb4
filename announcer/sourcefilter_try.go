package announcer

import (
	"context"
	"net"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// TrySourceFilter tests whether the network drops probes for their sender address; see [Options.Source]. Each call tries the
// next of some hosts that answer probes, and reports whether that host has answered. Without a filter it takes one or two
// frames. Call it now and then, because a filter may be added at any time.
//
// It does nothing for IPv6, where a probe for a host's own address would disable that address while it is tentative.
func (w *Wire) TrySourceFilter(ctx context.Context, hosts []Host) (answered bool) {
	h, ok := w.sender.filter.next(hosts, int(w.own.mac()[frame.MACLen-1]))
	return ok && w.neighbors.tryFilter(ctx, h)
}

// tryFilter tests one host until it answers a probe, a filter is found, or the host is silent.
func (ns *neighbors) tryFilter(ctx context.Context, h Host) (answered bool) {
	source, filter := ns.sender.source(h.Addr), &ns.sender.filter
	if ns.family != IPv4 || !h.Addr.Is4() || !source.IsValid() {
		return false
	}
	n := ns.of(h, source)
	if !n.hasItsAddress() && !ns.askAndWait(ctx, n) {
		return false
	}
	for ns.sender.sendOne(ctx, pace.ProbeClass, ns.filterTest(n)) == nil && sleep(ctx, minRound) == nil {
		if open, _ := filter.flushed(h.Addr, n.lastReply().flushed); open && !ns.askAndWait(ctx, n) {
			return false
		}
		if _, misses := filter.flushed(h.Addr, n.lastReply().flushed); misses == 0 || filter.drops() {
			return true
		}
	}
	return false
}

// askAndWait sends a request to a host, and reports whether it is answered.
func (ns *neighbors) askAndWait(ctx context.Context, n *neighbor) bool {
	r, err := ns.requestAtLeisure(ctx, n)
	return err == nil && sleepUntil(ctx, r.at.Add(maxAnswer), r.heard) == nil && r.answered()
}

// requestAtLeisure sends a request that leaves a budget to proofs and host checks first.
func (ns *neighbors) requestAtLeisure(ctx context.Context, n *neighbor) (*neighborRequest, error) {
	return ns.reserveAndRequest(ctx, pace.ProbeClass, n, normalRank)
}

// filterTest encodes a probe for the own address of a host that has answered.
//
// The probe must stay unicast: dhcpcd takes a broadcast one for a conflict, and drops its address. systemd-networkd can do so even
// for this one; see docs/internals/rare-cases.md#a-host-loses-its-own-address.
func (ns *neighbors) filterTest(n *neighbor) encoder {
	return func(own net.HardwareAddr) frame.Frame {
		h := n.host
		if len(h.MACs) == 0 {
			h.MACs = []net.HardwareAddr{n.lastReply().mac}
		}
		ns.sender.filter.probed(h, time.Now())
		return ns.sender.protocol.NonceProbe(h.MACs[0], own, h.Addr, Nonce{})
	}
}

// hasItsAddress reports whether the host has just answered. Only then may it be tested: a host that still probes for its own
// address would see a duplicate (RFC 5227, section 2.1.1).
func (n *neighbor) hasItsAddress() bool { return time.Since(n.lastSeen()) < maxAnswer }
