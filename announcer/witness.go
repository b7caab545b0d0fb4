package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// Witnesses are hosts whose answers prove that other stations hear this one. Then the
// silence of another host means that it is dead, or that it is cut off.
type Witnesses struct {
	Gateway Host   // zero: none. Once it has answered on a Wire, it alone counts there, unless it fell silent long before the host
	Others  []Host // they count while the gateway does not
}

// None reports whether there is nobody to ask.
func (w Witnesses) None() bool { return !w.Gateway.Addr.IsValid() && len(w.Others) == 0 }

// witnesses are the witnesses of one caller, which owns them.
type witnesses struct {
	wire    *Wire
	gateway *neighbor // nil: none
	others  []*neighbor
	next    int       // of the others that count, to be asked
	asked   time.Time // the last of the others
	exclude func(net.HardwareAddr) bool
	watched Host // whose silence is to be judged
}

// newWitnesses returns the witnesses of a watched host: never the host itself, and
// nobody as long as exclude is true of its MAC. They are asked from source; without one
// there are none.
func (w *Wire) newWitnesses(ws Witnesses, source netip.Addr, watched Host, exclude func(net.HardwareAddr) bool) *witnesses {
	r := &witnesses{wire: w, exclude: exclude, watched: watched}
	usable := func(h Host) bool {
		addr := h.Addr.Unmap()
		return w.family.has(addr) && addr != watched.Addr.Unmap()
	}
	if !w.family.has(source) {
		return r
	}
	if usable(ws.Gateway) {
		r.gateway = w.neighbors.of(ws.Gateway, source)
	}
	for _, h := range ws.Others {
		if usable(h) {
			r.others = append(r.others, w.neighbors.of(h, source))
		}
	}
	// Each host begins with the one after its own address. A kernel that all of them pinged would verify all their MACs
	// by ARP, and at the same time if they had started together.
	if next := slices.IndexFunc(r.others, func(n *neighbor) bool { return n.source.Less(n.host.Addr) }); next > 0 && w.pings != nil {
		r.others = slices.Concat(r.others[next:], r.others[:next])
	}
	return r
}

// gatewayCounts reports whether the gateway is the only witness.
func (r *witnesses) gatewayCounts() bool { return r.gatewayMet() && !r.wasAway(r.gateway) }

// gatewayMet reports whether the gateway has ever answered, and not as one of the excluded MACs.
func (r *witnesses) gatewayMet() bool {
	if r.gateway == nil {
		return false
	}
	mac := r.wire.neighbors.lastMAC(r.gateway.host.Addr)
	return mac != nil && !r.exclude(mac)
}

// countingOthers returns the others without those that are excluded now: a witness may
// claim the address itself.
func (r *witnesses) countingOthers() (counting []*neighbor) {
	for _, n := range r.others {
		if !slices.ContainsFunc(n.host.MACs, r.exclude) && !r.exclude(r.wire.neighbors.lastMAC(n.host.Addr)) {
			counting = append(counting, n)
		}
	}
	return counting
}

// presentOthers returns countingOthers without those that were away.
func (r *witnesses) presentOthers() []*neighbor {
	return slices.DeleteFunc(r.countingOthers(), r.wasAway)
}

// exist reports whether there is a witness that has to answer.
func (r *witnesses) exist() bool { return r.gatewayCounts() || len(r.presentOthers()) > 0 }

// wasAway reports whether a witness had long been silent when the watched host was last heard. It is dead, or in
// another VLAN, so its silence does not suggest that this host is cut off from the watched one.
func (r *witnesses) wasAway(n *neighbor) bool {
	if len(r.watched.MACs) > 0 {
		return n.awayAt(r.wire.heardFrom(r.watched.MACs))
	}
	// An unknown host may be any member. So n must have been away for each member that was heard as long as n was.
	away, since := false, n.lastSeen().Add(-awayBefore)
	for _, o := range r.others {
		if heard := r.wire.heardFrom(o.host.MACs); o != n && !heard.IsZero() && heard.After(since) {
			if away = n.awayAt(heard); !away {
				break
			}
		}
	}
	return away
}

// counting returns the witnesses that count now.
func (r *witnesses) counting() []*neighbor {
	if r.gatewayCounts() {
		return []*neighbor{r.gateway}
	}
	if present := r.presentOthers(); len(present) > 0 {
		return present
	}
	return r.countingOthers() // one may have returned
}

// ping pings some of the witnesses, and reports whether an answer may be expected.
func (r *witnesses) ping() (expected bool) {
	counting := r.counting()
	for _, n := range counting[:min(len(counting), mostAsked)] {
		expected = r.wire.ping(n) || expected
	}
	return expected
}

// seen reports whether a witness has answered an echo or a ping since t. That shows that this host is heard, but not
// that its ARP is.
func (r *witnesses) seen(since time.Time) bool {
	return r.answered(since) || slices.ContainsFunc(r.counting(), func(n *neighbor) bool { return !n.lastSeen().Before(since) })
}

// answered reports whether a witness has answered an echo since t.
func (r *witnesses) answered(since time.Time) bool {
	if r.gateway != nil && r.answeredBy(r.gateway, since) {
		return true
	}
	if r.gatewayCounts() {
		return false
	}
	for _, n := range r.others {
		if r.answeredBy(n, since) {
			return true
		}
	}
	return false
}

func (r *witnesses) answeredBy(n *neighbor, since time.Time) bool {
	at, mac := n.lastAnswer()
	return !at.Before(since) && !r.exclude(mac)
}

// cutOff reports whether all others have been silent since a time, although greetOthers has asked them, and
// at least one was heard after an earlier one. Then this host is on the other side of a split, whose
// gateway may answer on both: in some fabrics each switch answers for it.
func (r *witnesses) cutOff(heard, since time.Time) (cut bool) {
	for _, n := range r.countingOthers() {
		at := n.lastSeen()
		if at.After(since) {
			return false
		}
		cut = cut || at.After(heard)
	}
	return cut
}

// ask sends echoes to the witnesses that have not answered since t, unless another
// caller waits for their answers already. It returns only ErrClosed or the cause of
// ctx: the silence of a witness tells that a frame was not sent.
func (r *witnesses) ask(ctx context.Context, since time.Time) error {
	if r.answered(since) {
		return nil
	}
	var ask []*neighbor
	if r.gateway != nil {
		ask = append(ask, r.gateway)
	}
	if others := r.counting(); len(others) > 0 && !r.gatewayCounts() {
		ask = append(ask, r.nextOther(others))
	}
	return r.wire.echoAll(ctx, ask, urgentOrdinal)
}

// greetOthers greets some of the others that have been silent since a time, whether the gateway counts or not, so
// that cutOff knows whether they still answer. skip is how many groups of them to pass over. It reports whether it has
// turned to ARP. Its errors are those of ask.
func (r *witnesses) greetOthers(ctx context.Context, since time.Time, skip int) (byARP bool, err error) {
	others := r.countingOthers()
	for i := range min(len(others), mostAsked) {
		n := others[(skip*mostAsked+i)%len(others)]
		if n.lastSeen().After(since) {
			continue
		}
		used, err := r.wire.greet(ctx, n)
		if err != nil {
			return false, err
		}
		byARP = byARP || used
	}
	return byARP, nil
}

// nextOther returns the one of others to ask: the same as before as long as it answers.
func (r *witnesses) nextOther(others []*neighbor) *neighbor {
	n := others[r.next%len(others)]
	if at, _ := n.lastAnswer(); !r.asked.IsZero() && at.Before(r.asked) {
		r.next++
		n = others[r.next%len(others)]
	}
	r.asked = time.Now()
	return n
}

// longestPause is the longest time between two requests of Meet.
const longestPause = time.Minute

// Meet asks a host until it has answered once, first after milliseconds and then ever more
// rarely. The silence of a gateway that has never answered says nothing: there may be none.
// After Meet it says that this host is not heard. The error is ErrClosed or the cause of
// ctx; it wraps ErrUnsupportedFamily for an address of another family.
func (w *Wire) Meet(ctx context.Context, source, host netip.Addr) error {
	host, err := w.supported(host)
	if err != nil {
		return err
	}
	n := w.neighbors.of(Host{Addr: host}, source)
	for pause := answerWindow; w.neighbors.lastMAC(host) == nil; pause = min(2*pause, longestPause) {
		if _, err := w.echo(ctx, n, urgentOrdinal); err != nil && !notAsked(err) {
			return err
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

// Witnessed and Hears ask askedTimes, and mostAsked hosts, as greetOthers does. A window in which this
// process was late does not count, but there are mostWindows at most.
const (
	askedTimes  = 5
	mostAsked   = 4
	mostWindows = 4 * askedTimes
)

// Witnessed reports whether this host hears any other station. It asks the witnesses,
// and waits 70 ms at most, or longer if this process is late or was paused. Unlike in a proof, every
// station counts, because nobody's silence is to be judged.
func (w *Wire) Witnessed(ctx context.Context, source netip.Addr, ws Witnesses) bool {
	if w.budget != nil {
		return w.witnessedByPing(ctx, w.neighborsAmong(ws, source))
	}
	heard, _ := w.asks(ctx, w.neighborsAmong(ws, source), func(since time.Time) bool { return w.LastHeard().After(since) })
	return heard
}

// Hears reports whether a witness answers this host, or has within the last second. Then it only
// greets the gateway every few seconds; else it asks as Witnessed does. Other stations do not count: those behind the ports of a
// bridge of this host are heard without any network. If no frame can be sent, the silence proves
// nothing, and the answer is true.
func (w *Wire) Hears(ctx context.Context, source netip.Addr, ws Witnesses) bool {
	ns := w.neighborsAmong(ws, source)
	answered := func(since time.Time) bool {
		return slices.ContainsFunc(ns, func(n *neighbor) bool { return n.lastSeen().After(since) })
	}
	if !answered(time.Now().Add(-time.Second)) {
		if heard, sent := w.asks(ctx, ns, answered); !heard {
			return !sent
		}
	}
	if w.Met(ws.Gateway.Addr) && len(ns) > 0 {
		w.followGateway(ctx, ns[0], len(ns)-1)
	}
	return true
}

// gatewayPause is how often Hears greets the gateway, if nothing else asks it.
const gatewayPause = 3 * time.Second

// followGateway greets the gateway if that is due, so that a proof knows whether it fell silent before the owner did.
// All hosts share the gateway, so in a large cluster this is left to the host checks.
func (w *Wire) followGateway(ctx context.Context, gateway *neighbor, members int) {
	const mostMembers = 8
	if members > mostMembers || w.budget != nil && w.budget.rotates() || time.Since(gateway.lastSeen()) < gatewayPause || time.Since(gateway.lastAsked()) < gatewayPause {
		return
	}
	_, _ = w.greet(ctx, gateway) // the caller notices the end of ctx or of the Wire
}

// neighborsAmong returns all witnesses that can be asked from source, the gateway first.
func (w *Wire) neighborsAmong(ws Witnesses, source netip.Addr) []*neighbor {
	r := w.newWitnesses(ws, source, Host{}, nil)
	if r.gateway == nil {
		return r.others
	}
	return append([]*neighbor{r.gateway}, r.others...)
}

// Met reports whether a host has ever answered for an address of its own.
func (w *Wire) Met(host netip.Addr) bool { return w.neighbors.lastMAC(host) != nil }

// asks asks hosts until answered is true of the time when it began, or they had time enough: two of them by ping,
// and then several by ARP. It also reports whether any request was sent.
func (w *Wire) asks(ctx context.Context, ns []*neighbor, answered func(since time.Time) bool) (heard, sent bool) {
	began := time.Now()
	for _, n := range slices.Backward(ns[:min(len(ns), 2)]) { // the gateway last, because all hosts share it
		if w.ping(n) && sleep(ctx, answerWindow) == nil && answered(began) {
			return true, true
		}
	}
	for windows, silent := 0, 0; silent < askedTimes && windows < mostWindows; windows++ {
		asked, some, err := w.askOnce(ctx, w.askedIn(windows, ns))
		if sent = sent || some; err != nil {
			return false, sent
		}
		select {
		case <-time.After(answerWindow):
		case <-ctx.Done():
			return false, sent
		}
		if answered(began) {
			return true, sent
		}
		if time.Since(asked) <= answerWindow+maxLate {
			silent++ // else an answer may wait unread
		}
	}
	return false, sent
}

// askOnce sends an echo to each of some hosts. It returns when it began to send, and whether any was sent. The
// error is ErrClosed or the cause of ctx.
func (w *Wire) askOnce(ctx context.Context, ns []*neighbor) (asked time.Time, sent bool, err error) {
	ctx, end, err := w.reserve(ctx, demand{lane: checkLane, frames: len(ns)})
	if err != nil {
		return asked, false, err
	}
	defer end()
	asked = time.Now()
	for _, n := range ns {
		w.ping(n) // to learn whether it drops them
		_, err := w.echo(ctx, n, urgentOrdinal)
		if err != nil && !notAsked(err) {
			return asked, sent, err
		}
		sent = sent || err == nil
	}
	return asked, sent, nil
}
