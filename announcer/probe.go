package announcer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// Probe asks all stations whether they have addr. A [Listener] receives the answers as claims. It blocks and fails
// as [Wire.SendReady] does.
func (w *Wire) Probe(ctx context.Context, addr netip.Addr) error {
	return w.sendProbes(ctx, pace.ProbeClass, addr, Nonce{}, frame.Broadcast)
}

// Request asks one MAC for addr from source, an address of this host. A [Listener] receives the answer as a claim that is
// not Indirect. It blocks and fails as [Wire.SendReady] does.
func (w *Wire) Request(ctx context.Context, addr, source netip.Addr, to net.HardwareAddr) error {
	addr, addrErr := w.family.unmap(addr)
	source, sourceErr := w.family.unmap(source)
	if err := cmp.Or(addrErr, sourceErr); err != nil {
		return err
	}
	return w.sender.sendOne(ctx, pace.ProbeClass, func(own net.HardwareAddr) frame.Frame {
		return w.sender.protocol.Request(to, own, source, addr)
	})
}

// Copies reports whether ready, released and signals about addr take two frames for a single MAC; see [Options.Source].
// They cannot wait for a test, so they are copied until one has ruled a filter out. With IPv6 none does.
func (w *Wire) Copies(addr netip.Addr) bool {
	return (w.family == IPv6 || w.sender.filter.mayDrop()) && w.sender.source(addr).IsValid()
}

// sendProbes sends a probe for addr that carries n to each MAC, even if one fails. Only the first may be a station's.
func (w *Wire) sendProbes(ctx context.Context, class pace.Class, addr netip.Addr, n Nonce, macs ...net.HardwareAddr) error {
	addr, err := w.family.unmap(addr)
	if err != nil {
		return err
	}
	frames := len(macs)
	copied := IsStation(macs[0]) && w.Copies(addr) // any proxy would answer the copy of a broadcast
	if copied {
		frames++
	}
	res, err := w.sender.reserve(ctx, pace.Demand{Class: class, Frames: frames})
	if err != nil {
		return err
	}
	defer res.Release()
	for _, to := range macs {
		encode := func(own net.HardwareAddr) frame.Frame { return w.sender.protocol.NonceProbe(to, own, addr, n) }
		err = errors.Join(err, w.sender.send(ctx, res, normalRank, encode))
	}
	if copied {
		err = errors.Join(err, w.sender.sendCopy(ctx, res, normalRank, macs[0], addr, n))
	}
	return err
}
