package announcer

// What each activity of a Wire reserves from its Budget. Without one, these functions change nothing.

import (
	"context"
	"time"
)

// reserve waits for the frames of a round, and returns the context with which to send them. Call end after the
// last. It does not wait if the Wire has no budget, or ctx has a reservation. The error is errInterrupted,
// ErrClosed or the cause of ctx.
func (w *Wire) reserve(ctx context.Context, d demand) (_ context.Context, end func(), err error) {
	if w.budget == nil || ctx.Value(w.budget) != nil {
		return ctx, func() {}, nil
	}
	waiting, stop := w.whileOpen(ctx)
	defer stop()
	r, err := w.budget.reserve(waiting, d)
	if err != nil {
		return ctx, func() {}, err
	}
	return context.WithValue(ctx, w.budget, r), r.end, nil
}

// withoutFrames returns a context with which a Wire that has a budget sends only pings.
func (w *Wire) withoutFrames(ctx context.Context) context.Context {
	if w.budget == nil {
		return ctx
	}
	return context.WithValue(ctx, w.budget, &reservation{budget: w.budget, closed: true})
}

// spend calls send for one frame of the reservation in ctx, or returns errOverBudget.
func (w *Wire) spend(ctx context.Context, send func() error) error {
	if w.budget == nil {
		return send()
	}
	return ctx.Value(w.budget).(*reservation).spend(send)
}

// whileOpen returns a context that also ends, with ErrClosed, when the Wire is closed.
func (w *Wire) whileOpen(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unregister := context.AfterFunc(w.open, func() { cancel(ErrClosed) })
	return ctx, func() {
		unregister()
		cancel(nil)
	}
}

// reserveRound reserves the frames that the next round of s is likely to send. A round that needs more is void if the
// budget has none left.
func (p *proving) reserveRound(ctx context.Context, s *suspect) (_ context.Context, end func(), err error) {
	if p.wire.budget == nil {
		return ctx, func() {}, nil
	}
	if s.ticket == 0 {
		s.ticket = p.wire.budget.tickets.Add(1)
	}
	frames := 1
	if s.neighbor != nil {
		frames++
	}
	if !s.unknown() && !s.has && s.sinceBroadcast%broadcastRounds == 0 && (s.seen == 0 || s.evidence.letGo == 0) {
		frames++ // a broadcast
	}
	if s.silent || s.rounds == 0 {
		frames += s.witnesses.frames()
	}
	return p.wire.reserve(ctx, demand{lane: proofLane, frames: frames, ticket: s.ticket})
}

// frames returns how many echoes ask sends at most.
func (r *witnesses) frames() (n int) {
	if r.gateway != nil {
		n++
	}
	if len(r.others) > 0 && !r.gatewayCounts() {
		n++
	}
	return n
}

// reserveInterval reserves the frames of an interval that has to ask a silent host by ARP. All others only ping. So
// there is no verdict on a host that drops pings, or if the hosts ask in rotation: it would come later than Consul's,
// and take the frames of the proofs.
func (h *hostCheck) reserveInterval(ctx context.Context) (_ context.Context, end func(), err error) {
	if h.wire.budget == nil || h.wire.budget.rotates() || !h.needsARP() {
		return h.wire.withoutFrames(ctx), func() {}, nil
	}
	reserved, end, err := h.wire.reserve(ctx, demand{lane: checkLane, frames: roundFrames})
	if err == nil && !h.needsARP() { // the addresses of a dead host are bound meanwhile
		end()
		return h.wire.withoutFrames(ctx), func() {}, nil
	}
	return reserved, end, err
}

// needsARP reports whether the next interval of a silent host is worth frames of the budget.
func (h *hostCheck) needsARP() bool {
	if h.wire.pings == nil || h.neighbor.pinged().drops || h.silence.intervals == 0 {
		return false
	}
	host := h.standing(true)
	inquiry := h.silence.next(host, time.Now())
	return (!h.state.Dead || host.needed) && (inquiry == hostByARP || inquiry == byARP)
}

// reserveAnnouncement reserves the frames of announcement number step. It makes the first a
// single frame, so that more addresses get theirs soon. A later one may wait for long, so a receive from again
// interrupts that.
func (w *Wire) reserveAnnouncement(ctx context.Context, a *Announcement, step int, again <-chan struct{}) (_ context.Context, end func(), err error) {
	if w.budget == nil {
		return ctx, func() {}, nil
	}
	if step > 0 {
		frames := len(w.protocol.announcements(*w.mac.Load(), a.Addr, a.Form, false))
		return w.reserve(ctx, demand{lane: repeatLane, frames: frames, interrupt: again})
	}
	if a.Form == RequestAndReply {
		a.Form = RequestOnly
	}
	return w.reserve(ctx, demand{lane: firstLane, frames: 1})
}

// askedIn returns the hosts to ask in a window of asks. A budget has frames for one after the other.
func (w *Wire) askedIn(window int, ns []*neighbor) []*neighbor {
	if w.budget == nil || len(ns) == 0 {
		return ns[:min(len(ns), mostAsked)]
	}
	return []*neighbor{ns[window%len(ns)]}
}

// unwitnessedAfter is how long a Wire with a budget may hear nobody while its witnesses drop pings. Hears asks them
// within that time, unless the hosts rotate, and no successor completes a proof in it.
const unwitnessedAfter = 4 * time.Second

// witnessedByPing is Witnessed within a budget. Its caller cannot wait for frames.
func (w *Wire) witnessedByPing(ctx context.Context, ns []*neighbor) bool {
	began := time.Now()
	for range askedTimes {
		pinged := false
		for _, n := range ns[:min(len(ns), mostAsked)] {
			pinged = w.ping(n) && !n.pinged().answered.IsZero() || pinged
		}
		if sleep(ctx, answerWindow) != nil || w.LastHeard().After(began) {
			break
		}
		if !pinged {
			return time.Since(w.LastHeard()) < unwitnessedAfter
		}
	}
	return w.LastHeard().After(began)
}
