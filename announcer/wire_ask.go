package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/latest"
)

// Witnesses are hosts whose answers prove that other stations hear this one. Then the
// silence of another host means that it is dead, or that it is cut off.
type Witnesses struct {
	Gateway Host   // zero: none. Once it has answered on a Wire, members do not count, unless it fell silent long before the host
	Named   []Host // stations that count as the gateway does; any one of them is enough
	Others  []Host // the members
}

// None reports whether there is nobody to ask.
func (w Witnesses) None() bool { return !w.Gateway.Addr.IsValid() && len(w.Named)+len(w.Others) == 0 }

const (
	// maxMeetPause is the longest time between two requests of Meet.
	maxMeetPause = time.Minute

	// unwitnessedAfter is how long a Wire with a budget may hear nobody while its witnesses drop pings. Hears asks them
	// within that time, unless the hosts rotate, and no successor completes a proof in it.
	unwitnessedAfter = 4 * time.Second
)

// Meet asks a host until it has answered once, first after milliseconds and then ever more rarely. Call it for the
// gateway and each named witness, whose silence means something only if they have answered before. The error is ErrClosed or the cause of ctx;
// it wraps ErrUnsupportedFamily for an address of another family.
func (w *Wire) Meet(ctx context.Context, source, host netip.Addr) error {
	host, err := w.family.unmap(host)
	if err != nil {
		return err
	}
	n := w.neighbors.of(Host{Addr: host}, source)
	for pause := answerWindow; !w.Met(host); pause = min(2*pause, maxMeetPause) {
		if err := w.neighbors.requestOne(ctx, n, urgentRank); err != nil && !transient(err) {
			return err
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

// Met reports whether a host has ever answered for an address of its own.
func (w *Wire) Met(host netip.Addr) bool { return w.neighbors.lastMAC(host) != nil }

// Witnessed reports whether this host hears any other station. It asks the witnesses, and waits 70 ms at most, or longer
// if they are known to be slow or this process is late. Unlike in a proof, every station counts. With a budget it only
// pings, because its caller cannot wait for frames.
func (w *Wire) Witnessed(ctx context.Context, source netip.Addr, ws Witnesses) bool {
	w.receiver.pollPings()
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

// Hears reports whether a witness has answered this host within about a second, or else answers when it is asked as by
// Witnessed. Other stations do not count: those behind the ports of a bridge of this host are heard without any network.
// If no frame can be sent, the silence proves nothing, and the result is true. Called each second, Hears also lets Prove
// know when the gateway fell silent.
func (w *Wire) Hears(ctx context.Context, source netip.Addr, ws Witnesses) bool {
	all := w.neighbors.witnesses(ws, source)
	hosts := all.all()
	answered := func(since time.Time) bool {
		if !anySeenAfter(hosts, since) && !w.sender.budget.Limited() { // with a budget, a verdict is too slow to wait for
			w.receiver.keepQuietIfDeaf(ctx)
		}
		return anySeenAfter(hosts, since)
	}
	w.receiver.pollPings()
	lately := time.Second
	if !w.sender.budget.Limited() { // a caller that aligns its timer comes a little early, and must still ask
		lately -= latest.Slot
	}
	if !answered(time.Now().Add(-lately)) {
		if heard, sent := w.neighbors.ask(ctx, hosts, true, answered); !heard {
			return !sent
		}
	}
	all.followGateways(ctx)
	return true
}

// Unanswered asks a host for its own address for 50 ms and its last round trip, and reports whether it has sent no frame
// meanwhile. It is false if the host cannot be asked. No witness is asked, so the result is never a proof of release.
func (w *Wire) Unanswered(ctx context.Context, source netip.Addr, h Host) bool {
	heardSince := func(t time.Time) bool {
		return slices.ContainsFunc(h.MACs, func(mac net.HardwareAddr) bool { return w.ReceivedSince(mac, t) })
	}
	heard, sent := w.neighbors.ask(ctx, w.neighbors.witnesses(Witnesses{Others: []Host{h}}, source).all(), false, heardSince)
	return sent && !heard && len(h.MACs) > 0 && ctx.Err() == nil
}

// Answers reports whether a host answers for h.Addr, which may be a floating address. It pings the host, and turns to ARP
// for 50 ms if that has no answer; with a budget, ARP waits for its frames until ctx ends. The result is true if the host
// cannot be asked. No witness is asked, so false is never a proof of release.
func (w *Wire) Answers(ctx context.Context, source netip.Addr, h Host) bool {
	hosts, began := w.neighbors.witnesses(Witnesses{Others: []Host{h}}, source).all(), time.Now()
	if len(hosts) == 0 || len(h.MACs) == 0 {
		return true
	}
	answered := func(since time.Time) bool { return !hosts[0].lastSeen().Before(since) }
	if w.sender.budget.Limited() { // ARP may get no frame in time, so one lost ping must not decide
		if heard, _ := w.neighbors.ask(ctx, hosts, false, answered); heard {
			return true
		}
	}
	_, sent := w.neighbors.ask(ctx, hosts, true, answered)
	w.receiver.pollPings() // a late answer
	return answered(began) || (!sent && (ctx.Err() == nil || hosts[0].pinged().drops))
}
