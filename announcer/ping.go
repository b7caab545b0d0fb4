package announcer

import (
	"bytes"
	"context"
	"math/bits"
	"net"
	"net/netip"
	"time"
)

const (
	// A host drops pings if ARP has overtaken dropsAfter of the last 16. A link that loses 5 % of all frames gets
	// there a few times an hour.
	dropsAfter = 4

	// pingPause is how long such a host gets no pings. They would use up its limit, or fill its firewall's log.
	pingPause = time.Minute

	// trustedAfter answers in a row show that it no longer drops them. That is more than the usual burst of a limit.
	trustedAfter = 32
)

// pingHistory is how a host answers pings for its own address. A ping is overtaken if it has no answer while an ARP
// request behind it has one. The mutex of its neighbor guards it.
type pingHistory struct {
	sent     time.Time // the last ping
	answered time.Time // the last answer was received
	passed   bool      // an ARP answer was received right after the last ping

	overtaken uint16    // a bit for each of the last pings with either answer
	row       int       // answered pings since the last one that was overtaken
	drops     bool      // so the host is asked by ARP
	paused    time.Time // no ping is sent until then
}

// unanswered reports whether the last ping has no answer.
func (p *pingHistory) unanswered() bool { return p.answered.Before(p.sent) }

// settle counts the last ping, before the next one is sent.
func (p *pingHistory) settle(now time.Time) {
	switch {
	case p.sent.IsZero():
	case !p.unanswered():
		p.overtaken, p.row = p.overtaken<<1, min(p.row+1, trustedAfter)
		p.drops = p.drops && p.row < trustedAfter
	case p.passed:
		p.overtaken, p.row = p.overtaken<<1|1, 0
		if p.drops = p.drops || bits.OnesCount16(p.overtaken) >= dropsAfter; p.drops {
			p.paused = now.Add(pingPause)
		}
	}
	p.sent, p.passed = time.Time{}, false
}

// beginPing returns the MAC to send a ping to, or nil if none should be sent. Callers share a ping that is under
// way. With unread, the answer to the last ping may wait in the socket.
func (n *neighbor) beginPing(unread bool) (to net.HardwareAddr, underWay bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now, p := time.Now(), &n.pings
	if p.unanswered() && now.Sub(p.sent) < echoSpacing {
		return nil, true
	}
	p.passed = p.passed && !unread
	if p.settle(now); now.Before(p.paused) {
		return nil, false
	}
	if to = n.by; len(n.host.MACs) > 0 {
		to = n.host.MACs[0]
	}
	if to != nil {
		p.sent = now
	}
	return to, false
}

// answerPing records the answer to a ping. It is called by the ping reader.
func (n *neighbor) answerPing(mac net.HardwareAddr, at time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.accepts(mac) {
		n.pings.answered = at
		n.answeredAny()
	}
}

// pinged returns how the host answers pings.
func (n *neighbor) pinged() pingHistory {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.pings
}

// ping pings a host for its own address. It reports whether that can replace an echo: the Wire pings, the host's MAC
// is known, and it is not known to drop pings.
func (w *Wire) ping(n *neighbor) (enough bool) {
	if w.pings == nil {
		return false
	}
	before := n.pinged()
	to, underWay := n.beginPing(before.unanswered() && !w.pings.Idle())
	if to != nil {
		w.sendPing(to, n.source, n.host.Addr)
	}
	drops := n.pinged().drops
	if drops && !before.drops {
		w.logDropped(n.host.Addr, n.host.Addr)
	}
	return (to != nil || underWay) && !drops
}

// greet asks a host for a sign of life: by ping, and also by echo if the last ping had no answer. It reports whether
// it has turned to ARP. The error is ErrClosed or the cause of ctx.
func (w *Wire) greet(ctx context.Context, n *neighbor) (byARP bool, err error) {
	last := n.pinged()
	missing := last.unanswered() && time.Since(last.sent) >= echoSpacing
	if w.ping(n) && !missing {
		return false, nil
	}
	return true, w.echoAll(ctx, []*neighbor{n}, 0)
}

// sendPing sends one ping. It does not wait for the pacer, because switches limit ARP and not pings; its callers keep
// their own rates. A ping that cannot be sent is like one that got lost: the caller turns to ARP.
func (w *Wire) sendPing(to net.HardwareAddr, source, addr netip.Addr) {
	request := pingMessage{source: source, destination: addr}
	if w.pings.Send(Outbound{To: to, Payload: request.encode(uint16(w.sequence.Add(1)))}) == nil {
		w.sent.add(pingFrame)
	}
}

// logDropped logs, once for each host, that pings for one of its addresses have no answers.
func (w *Wire) logDropped(host, addr netip.Addr) {
	if _, logged := w.dropping.LoadOrStore(host, true); !logged {
		w.log.Warn("a host drops or limits ICMP pings, probing it by ARP or neighbor discovery", "host", host.String(), "address", addr.String())
	}
}

// dispatchPing delivers one frame of the ping socket. A request shows that its sender lives, and that this host hears
// others.
func (w *Wire) dispatchPing(in Inbound) {
	m, ok := decodePing(in.Payload)
	if !ok || in.Elsewhere || !IsStation(in.From) || bytes.Equal(in.From, *w.mac.Load()) {
		return
	}
	w.heard.add(in.From, in.Received)
	if !m.reply {
		return
	}
	for _, n := range w.neighbors.at(neighborAddr{m.source, m.destination}) {
		n.answerPing(in.From, in.Received)
	}
	for _, p := range w.pingers.of(m.source) {
		p.answer(in.From)
	}
}

// idle reports whether all frames that the kernel has received are read, pings included.
func (w *Wire) idle() bool { return w.sock.Idle() && (w.pings == nil || w.pings.Idle()) }
