package announcer

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/latest"
)

// A Host is a machine of the segment. Addr is an address of its own there, never a
// floating one.
type Host struct {
	Addr netip.Addr         // the zero Addr: not known
	MACs []net.HardwareAddr // of its interfaces, the first is the one to ask; empty: not known
}

// Has reports whether mac is one of the host's.
func (h Host) Has(mac net.HardwareAddr) bool {
	for _, m := range h.MACs {
		if bytes.Equal(m, mac) {
			return true
		}
	}
	return false
}

// answerWindow is how long an answer may take. A kernel answers within a millisecond.
// RFC 5227, section 1.1, waits 1 to 2 s, too long for a failover.
const answerWindow = 10 * time.Millisecond

// urgentOrdinal ranks requests before all other frames. They are few, and a window or
// an interval counts only if the answer comes in it.
const urgentOrdinal = -1

// echoSpacing is how long an echo that has no answer delays the next one to its host.
const echoSpacing = 2 * time.Millisecond

// errAbandoned: the caller that was to send an echo for several ended first.
var errAbandoned = errors.New("the echo was not sent")

// notAsked reports whether an error says that an echo was not sent, but the next may be.
func notAsked(err error) bool {
	return errors.Is(err, ErrNotSent) || errors.Is(err, errAbandoned) || errors.Is(err, errOverBudget)
}

// An echo is a request for a host's own address, sent from an address of this host. It must
// not be a probe from 0.0.0.0 or ::, because a host that probes for its own address at that
// moment would see a duplicate (RFC 5227, section 2.1.1; RFC 4862, section 5.4.3) and give
// the address up.
type echo struct {
	sent  chan struct{} // closed when it has been sent, or will not be
	heard chan struct{} // closed by the reader goroutine at the first answer

	// Set before sent is closed, then constant.
	at  time.Time
	err error // why it was not sent
}

// over reports whether the echo was answered or its window is over.
func (e *echo) over(now time.Time) bool { return e.answered() || now.Sub(e.at) >= answerWindow }

func (e *echo) answered() bool {
	select {
	case <-e.heard:
		return true
	default:
		return false
	}
}

// A neighbor is a host as one address of this host asks for it. Many callers may ask
// at the same time. They share echoes as transactions share a group commit: while one
// echo is under way, all that come share the next. So an echo is sent after everything
// that each of its callers has sent before it, and an answer proves that the host has
// processed all of that.
//
// An answer belongs to the oldest echo that has none. It proves the same if it is one
// to a later echo because a frame got lost. One that comes after its window may be
// taken for one to the next echo. It proves no less: the host sent it after its answers
// to all frames before the earlier one.
type neighbor struct {
	host   Host
	source netip.Addr
	since  time.Time

	// letGo is set whenever the host turns out to have let an address go. It may have let
	// go of others at the same moment.
	letGo latest.Latest[struct{}]

	mu       sync.Mutex // guards all following fields
	underWay []*echo    // have no answer, oldest first
	last     *echo      // that was sent
	next     *echo      // not sent yet
	answered time.Time  // the last answer was received
	by       net.HardwareAddr
	unheard  time.Time // since when it has been asked regularly, and answered nothing; zero: it has answered
	pings    pingHistory
	misled   time.Time            // it last answered for an address that it seemed to have let go
	watchers map[latest.Wake]bool // woken after every answer
	encoded  encodedEcho          // the last one
}

// encodedEcho is the frame of an echo between two MACs.
type encodedEcho struct {
	to, own net.HardwareAddr
	frame   Outbound
}

// request returns the frame of an echo. A host gets the same one many times a second.
func (n *neighbor) request(p protocol, to, own net.HardwareAddr) Outbound {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !bytes.Equal(to, n.encoded.to) || !bytes.Equal(own, n.encoded.own) {
		n.encoded = encodedEcho{to, own, p.request(to, own, n.source, n.host.Addr)}
	}
	return n.encoded.frame
}

// accepts reports whether an answer from mac is one of the host.
func (n *neighbor) accepts(mac net.HardwareAddr) bool {
	return IsStation(mac) && (len(n.host.MACs) == 0 || n.host.Has(mac))
}

// join returns the echo that is sent next. The first caller has to send it with
// Wire.sendEcho, in due time after the one before.
func (n *neighbor) join() (next, before *echo, first bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if first = n.next == nil; first {
		n.next = &echo{sent: make(chan struct{}), heard: make(chan struct{})}
	}
	return n.next, n.last, first
}

// begin is called when the next echo has its turn. It returns the MAC to send it to.
// A host without a known MAC is asked at the one that answered last, and by broadcast
// when that one is silent.
func (n *neighbor) begin() (to net.HardwareAddr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case len(n.host.MACs) > 0:
		to = n.host.MACs[0]
	case n.by != nil && (n.last == nil || n.last.answered() || !n.last.over(time.Now())):
		to = n.by
	default:
		to = broadcast
	}
	now := time.Now()
	if n.unheard.IsZero() || !n.askedAround(now) {
		n.unheard = now
	}
	n.last, n.next = n.next, nil
	n.last.at = now
	n.expire() // a host that never answers may be asked for weeks
	n.underWay = append(n.underWay, n.last)
	return to
}

// abandon ends an echo that could not be sent.
func (n *neighbor) abandon(e *echo, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	e.err = err
	if n.next == e {
		n.next = nil
	}
	if n.last == e {
		n.last = nil
	}
	n.underWay = slices.DeleteFunc(n.underWay, func(u *echo) bool { return u == e })
}

// answer records an answer. It is called by the reader goroutine.
func (n *neighbor) answer(mac net.HardwareAddr, at time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.accepts(mac) {
		return
	}
	n.answered, n.by = at, mac
	n.expire()
	if len(n.underWay) > 0 {
		close(n.underWay[0].heard)
		n.underWay = slices.Delete(n.underWay, 0, 1)
	}
	n.pings.passed = n.pings.passed || !at.Before(n.pings.sent) && at.Sub(n.pings.sent) < answerWindow
	n.answeredAny()
}

// answeredAny records an answer to an echo or a ping. n.mu is locked.
func (n *neighbor) answeredAny() {
	n.unheard = time.Time{}
	for w := range n.watchers {
		w.Set()
	}
}

// expire removes the echoes whose window is over. n.mu is locked.
func (n *neighbor) expire() {
	now := time.Now()
	n.underWay = slices.DeleteFunc(n.underWay, func(e *echo) bool { return e.over(now) })
}

// lastAnswer returns when the last answer to an echo was received, and its MAC.
func (n *neighbor) lastAnswer() (time.Time, net.HardwareAddr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.answered, n.by
}

// lastSeen returns when the last answer to an echo or a ping was received.
func (n *neighbor) lastSeen() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.pings.answered.After(n.answered) {
		return n.pings.answered
	}
	return n.answered
}

// awayBefore is how long a witness must have been asked in vain to be away.
const awayBefore = 10 * time.Second

// awayAt reports whether the host had been asked in vain for awayBefore at a time, and has not answered since.
func (n *neighbor) awayAt(t time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.unheard.IsZero() && t.Sub(n.unheard) > awayBefore && n.askedAround(t)
}

// lastAsked returns when the last echo was sent.
func (n *neighbor) lastAsked() (at time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last != nil {
		at = n.last.at
	}
	return at
}

// askedAround reports whether an echo was sent shortly before t, or later. n.mu is locked.
func (n *neighbor) askedAround(t time.Time) bool {
	return n.last != nil && t.Sub(n.last.at) < awayBefore/2
}

// misledFor is how long nothing is proved by a host after its answers have misled. Something on the way,
// such as a switch that limits the rate of ARP, drops frames but not the next ones.
const misledFor = time.Second

// misleads records that the host still has an address although it answered only for its own, or was silent.
func (n *neighbor) misleads() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.misled = time.Now()
}

// misledLately reports whether that was less than misledFor ago.
func (n *neighbor) misledLately() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.misled.IsZero() && time.Since(n.misled) < misledFor
}

// waiting reports whether an answer may still come or an echo is about to be sent.
func (n *neighbor) waiting() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expire()
	return n.next != nil || len(n.underWay) > 0
}

// checked reports whether a CheckHost asks the host all the time.
func (n *neighbor) checked() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.watchers) > 0
}

// unused reports whether nobody has asked the host for a while. A caller that still holds n would have.
func (n *neighbor) unused(now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	asked := n.since
	if n.last != nil {
		asked = n.last.at
	}
	return len(n.watchers) == 0 && n.next == nil && min(now.Sub(asked), now.Sub(n.pings.sent)) > 10*time.Minute
}

// watch wakes w after every answer until stop is called.
func (n *neighbor) watch(w latest.Wake) (stop func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.watchers == nil {
		n.watchers = map[latest.Wake]bool{}
	}
	n.watchers[w] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.watchers, w)
	}
}

// echo returns an echo to n that was sent after the call began. Its answer may have
// been received already. The ordinal is that of the first caller that shares it. The
// error wraps ErrNotSent, or is errAbandoned, ErrClosed or the cause of ctx.
func (w *Wire) echo(ctx context.Context, n *neighbor, ordinal int) (*echo, error) {
	ctx, end, err := w.reserve(ctx, demand{lane: checkLane, frames: 1}) // first, or those who join would wait too
	if err != nil {
		return nil, err
	}
	defer end()
	e, before, first := n.join()
	if first {
		w.sendEcho(ctx, n, ordinal, e, before)
	}
	select {
	case <-e.sent:
		return e, e.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// echoAll sends echoes to those for whose answer no other caller waits. It returns only ErrClosed or the cause of ctx.
func (w *Wire) echoAll(ctx context.Context, ns []*neighbor, ordinal int) error {
	for _, n := range ns {
		if n.waiting() {
			continue
		}
		if _, err := w.echo(ctx, n, ordinal); err != nil && !notAsked(err) {
			return err
		}
	}
	return nil
}

// sendEcho sends the next echo to n once the one before was answered or is old enough.
func (w *Wire) sendEcho(ctx context.Context, n *neighbor, ordinal int, e, before *echo) {
	defer close(e.sent)
	if before != nil && !before.answered() {
		left := time.NewTimer(echoSpacing - time.Since(before.at))
		defer left.Stop()
		select {
		case <-before.heard:
		case <-left.C:
		case <-ctx.Done():
		}
	}
	err := w.transmit(ctx, ordinal, func(own net.HardwareAddr) Outbound {
		return n.request(w.protocol, n.begin(), own)
	})
	switch {
	case err == nil:
	case ctx.Err() != nil && !errors.Is(err, ErrNotSent):
		n.abandon(e, errAbandoned)
	default:
		n.abandon(e, err)
	}
}
