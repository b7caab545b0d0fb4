package announcer

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// PingAddress pings the address of a trial at its owner, and returns at once. The caller must call answered once, when it
// has waited long enough.
func (w *Wire) PingAddress(t Trial) (answered func() bool) {
	t, err := w.checkTrial(t)
	if err != nil {
		return func() bool { return false }
	}
	g := &pinger{host: t.Owner}
	w.receiver.pollPings() // so that thousands of answers do not overflow the socket
	w.neighbors.pingers.add(t.Addr, g, nil)
	w.sender.ping(t.Owner.MACs[0], t.Source, t.Addr)
	return func() bool {
		w.receiver.pollPings()
		w.neighbors.pingers.remove(t.Addr, g)
		return g.count() > 0
	}
}

// TryAddress asks the owner for the address once, by ping and by ARP as a client does, and then pauses. The result is
// PassageDropped if nobody answers, although the owner answers a later request for its own address. Lost frames can have
// the same result. The errors are those of [Wire.TryProbes].
func (w *Wire) TryAddress(ctx context.Context, t Trial) (Passage, error) {
	t, err := w.checkTrial(t)
	if err != nil {
		return PassageUnknown, err
	}
	var byOwner, byOther atomic.Bool
	l := w.receiver.onClaim(t.Addr, func(c Claim) {
		if t.Owner.Has(c.MAC) {
			byOwner.Store(true)
		} else {
			byOther.Store(true) // the owner may be waiting for that station
		}
	})
	defer l.Close()
	pinged := w.PingAddress(t)
	err = w.sender.sendOne(ctx, pace.ProbeLane, func(own net.HardwareAddr) frame.Frame {
		return w.sender.protocol.Request(t.Owner.MACs[0], own, t.Source, t.Addr)
	})
	var behind *request
	if err == nil && sleep(ctx, trialWindow) == nil && !byOwner.Load() && w.family.has(t.Owner.Addr) {
		behind, err = w.requestOwn(ctx, t)
	}
	err = errors.Join(err, sleep(ctx, t.Pause))
	alive := err == nil && behind != nil && behind.answered() && w.CatchUp(ctx)
	switch {
	case pinged(), byOwner.Load():
		return PassageOpen, nil
	case alive && !byOther.Load():
		return PassageDropped, nil
	}
	return PassageUnknown, err
}

// requestOwn asks the owner of a trial for its own address.
func (w *Wire) requestOwn(ctx context.Context, t Trial) (*request, error) {
	res, err := w.sender.reserve(ctx, pace.Demand{Lane: pace.ProbeLane, Frames: 1})
	if err != nil {
		return nil, err
	}
	defer res.Release()
	return w.neighbors.request(ctx, res, w.neighbors.of(t.Owner, t.Source), normalRank)
}
