package announcer

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// SignalMark is the first byte of the nonce of a probe that carries a [Signal]. The [Nonce] of a handover should begin
// with another one.
const SignalMark = 0xFE

// maxSignals is how many signals a SignalListener holds.
const maxSignals = 32

// A Signal is a message about an address to all hosts of the segment. Its meaning is up to the caller.
type Signal [5]byte

// A ReceivedSignal is a Signal of another host.
type ReceivedSignal struct {
	Signal   Signal
	MAC      net.HardwareAddr // of the sender
	Received time.Time        // by the kernel; on the monotonic clock
}

// SendSignal broadcasts a probe for addr that carries s. It is like [Wire.Probe] in all else: a host that has the
// address answers it, with IPv6 to all nodes.
func (w *Wire) SendSignal(ctx context.Context, addr netip.Addr, s Signal) error {
	return w.SendSignalTo(ctx, addr, s, frame.Broadcast)
}

// SendSignalTo is [Wire.SendSignal] for one MAC. A switch that suppresses ARP passes such a frame.
func (w *Wire) SendSignalTo(ctx context.Context, addr netip.Addr, s Signal, to net.HardwareAddr) error {
	n := Nonce{SignalMark}
	copy(n[1:], s[:])
	return w.sendProbes(ctx, pace.ProbeLane, addr, n, to)
}

// Request asks one MAC for addr from source, an address of this host. A [Listener] receives the answer as a claim that is
// not Indirect. It blocks and fails as [Wire.SendReady] does.
func (w *Wire) Request(ctx context.Context, addr, source netip.Addr, to net.HardwareAddr) error {
	addr, addrErr := w.family.unmap(addr)
	source, sourceErr := w.family.unmap(source)
	if err := cmp.Or(addrErr, sourceErr); err != nil {
		return err
	}
	return w.sender.sendOne(ctx, pace.ProbeLane, func(own net.HardwareAddr) frame.Frame {
		return w.sender.protocol.Request(to, own, source, addr)
	})
}

// Signals subscribes to the signals about addr.
func (w *Wire) Signals(addr netip.Addr) *SignalListener {
	l := &SignalListener{all: w.probes, addr: addr.Unmap(), signals: make(chan ReceivedSignal, maxSignals)}
	w.probes.subscribe(l.addr, l)
	return l
}

// CatchUp waits until the listeners have all claims, signals and frames of handovers that the kernel has received so
// far. It reports false if that takes longer than 20 ms, or ctx ends.
func (w *Wire) CatchUp(ctx context.Context) bool {
	read, _ := w.receiver.awaitRead(ctx, time.Now())
	return read
}

// Flushed reports whether a station has answered a request that was sent at t or later. Then all frames from before t have
// left this host's queue, and all that waited for this host at that moment have arrived. Otherwise it asks two of the
// stations, without waiting for them or for a budget: call it again every few milliseconds. Members count as a gateway does,
// because the queues are the same. The result is true if there is nobody to ask.
func (w *Wire) Flushed(ctx context.Context, source netip.Addr, stations Witnesses, t time.Time) bool {
	ws := w.neighbors.witnesses(stations, source)
	ws.gateways = ws.metGateways()
	all := ws.all()
	if len(all) == 0 || slices.ContainsFunc(all, func(n *neighbor) bool { return !n.lastReply().flushed.Before(t) }) {
		return true
	}
	first := 2 * int(max(time.Since(t), 0)/answerWindow)
	some := slices.Compact([]*neighbor{all[first%len(all)], all[(first+1)%len(all)]})
	_ = w.neighbors.requestAll(ctx, w.sender.budget.NoFrames(), urgentRank, some...) // the caller notices the end of ctx or of the Wire
	return false
}

// A SignalListener receives the signals about one address. Create it with [Wire.Signals] and close it after use. It is
// safe for concurrent use.
type SignalListener struct {
	all     *probeListeners
	addr    netip.Addr
	signals chan ReceivedSignal // only the reader sends
	closed  sync.Once
}

// C returns the channel of signals. It holds 32, and then drops the oldest. It is never closed.
func (l *SignalListener) C() <-chan ReceivedSignal { return l.signals }

// Close ends the subscription. It may be called more than once.
func (l *SignalListener) Close() { l.closed.Do(func() { l.all.unsubscribe(l.addr, l) }) }

func (l *SignalListener) recordProbe(m message) {
	if m.Nonce[0] == SignalMark {
		sendLatest(l.signals, ReceivedSignal{Signal(m.Nonce[1:]), m.MAC, m.received})
	}
}

func (l *SignalListener) recordClaim(net.HardwareAddr) {}
