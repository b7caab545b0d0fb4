package evidence

import (
	"math/rand/v2"
	"slices"
	"time"
)

// The model's time passes in instants. In each tick the sender may send probes, and an instant later requests, so that a
// disturbance can begin or end between the two.
const (
	instant = 25 * time.Millisecond
	tick    = 2 * instant
	forever = time.Hour
)

// frames is what the sender sends in one tick. Requests without a probe are those of another proof.
type frames int

const (
	probes frames = 1 << iota
	requests
)

// A span is a time in which a port drops all frames, or holds them.
type span struct {
	from, until Time
	holds       bool
}

// pass returns when a frame leaves the port, or forever.
func (s span) pass(at Time) Time {
	switch {
	case at < s.from || at >= s.until:
		return at
	case s.holds:
		return s.until
	}
	return forever
}

// A host has the address until it lets go or dies.
type host struct {
	until     Time
	dies      bool
	roundTrip Time
	unlisted  bool // only a broadcast finds it
	unasked   bool // its own address is not known
	hasty     bool // its first terms are too short
	greets    kind // what it sends at the start

	stall        span
	passes, lost int  // of the probes that reach it, some pass and the next ones are lost
	policed      Time // until then all probes are lost, and the sender knows it
	chatter      kind // what it sends in each tick
}

// A world is a segment with the hosts "a", "b" and so on.
type world struct {
	terms    Terms
	needed   int // answers for a release
	expiry   Time
	hosts    []host
	witness  Time // its round trip; never: there is none; forever: it is dead
	blackout span // of the sender's port
	lag      Time // of the reader
	thrifty  bool // the sender stops probing a suspect whose silence has all its probes
	distinct bool // as with IPv6
	proxy    bool // a switch answers broadcasts in the name of the first host
	doubled  int  // the number of the answer to a request that arrives twice; 0: none
}

// kind is the kind of a received frame.
type kind int

const (
	nothing kind = iota
	claim
	broadcastClaim
	reply
	echo
	other
)

const (
	macs     = "abc"
	witness  = len(macs) // as the index of a host
	everyone = -1
)

type arrival struct {
	at   Time
	kind kind
	from int
}

// A run is one proof in a world.
type run struct {
	*world
	judge       Judge
	now         Time
	targets     []int // the host of each suspect
	inbox       []arrival
	open        [witness + 1][]Time // requests without an answer
	reached     [witness]int        // probes
	replies     int
	broadcastAt Time
}

// prove returns when the judge finds the address free, or forever if not before the horizon.
func (w *world) prove(horizon Time, schedule func(tick int) frames) Time {
	r := run{world: w, judge: Judge{Terms: w.terms, Expiry: w.expiry, Distinct: w.distinct}, broadcastAt: -forever}
	r.suspect()
	for send := probes | requests; r.now < horizon; r.now += instant {
		if r.now%tick == 0 {
			send = schedule(int(r.now / tick))
			r.chat()
			if send&probes != 0 {
				r.probe()
			}
		} else if send&requests != 0 {
			r.request()
		}
		if r.read() {
			return r.now
		}
	}
	return forever
}

// proveSteadily is prove with a sender that sends what the judge lacks in each tick.
func (w *world) proveSteadily(horizon Time) Time {
	w.thrifty = true
	return w.prove(horizon, func(int) frames { return probes | requests })
}

func (r *run) suspect() {
	for i, h := range r.hosts {
		terms, target, known := r.terms, i, []string{macs[i : i+1]}
		if h.hasty {
			terms = Terms{Probes: 1}
		}
		if h.unlisted {
			target, known = everyone, nil
		}
		if !slices.Contains(r.targets, target) {
			r.judge.Add(known, terms).Distrust(h.policed)
			r.targets = append(r.targets, target)
		}
		r.arrive(0, h.greets, i)
	}
}

func (r *run) chat() {
	for i, h := range r.hosts {
		if r.now < h.until || !h.dies {
			r.arrive(r.now, h.chatter, i)
		}
	}
	if r.proxy && r.distinct { // all stations hear the answers to anybody's broadcasts
		r.arrive(r.blackout.pass(r.now), broadcastClaim, 0)
	}
}

func (r *run) probe() {
	for i, s := range r.judge.suspects {
		if r.thrifty && s.Progress().Lack.Probes == 0 {
			continue
		}
		s.Probed(r.now)
		if r.witness == never {
			s.NoWitness()
		}
		if r.targets[i] != everyone {
			r.probeHost(r.targets[i], claim)
			continue
		}
		r.broadcastAt = r.now
		for to := range r.hosts {
			r.probeHost(to, broadcastClaim)
		}
		if r.proxy {
			r.arrive(r.blackout.pass(r.now), broadcastClaim, 0)
		}
	}
}

func (r *run) probeHost(i int, answer kind) {
	h := &r.hosts[i]
	there, back := r.trip(h.stall, h.roundTrip)
	if there >= h.until || back >= forever || r.now < h.policed {
		return
	}
	r.reached[i]++
	if n := r.reached[i]; n <= h.passes || n > h.passes+h.lost {
		r.arrive(back, answer, i)
	}
}

func (r *run) request() {
	for i, h := range r.hosts {
		r.open[i] = append(r.open[i], r.now)
		if there, back := r.trip(h.stall, h.roundTrip); !h.unlisted && !h.unasked && (there < h.until || !h.dies) {
			r.arrive(back, reply, i)
		}
	}
	if r.witness != never {
		r.open[witness] = append(r.open[witness], r.now)
		_, back := r.trip(span{}, r.witness)
		r.arrive(back, reply, witness)
	}
}

// trip returns when a frame that is sent now reaches a host, and when the answer is back.
func (r *run) trip(stall span, roundTrip Time) (there, back Time) {
	there = stall.pass(r.blackout.pass(r.now))
	return there, r.blackout.pass(stall.pass(there + roundTrip))
}

func (r *run) arrive(at Time, k kind, from int) {
	if at >= forever || k == nothing {
		return
	}
	i := len(r.inbox)
	for i > 0 && r.inbox[i-1].at > at {
		i--
	}
	r.inbox = slices.Insert(r.inbox, i, arrival{at, k, from})
	if k == reply {
		r.replies++
		if r.replies == r.doubled {
			r.arrive(at, k, from)
		}
	}
}

// read reports the frames that the reader has got to, and asks for the verdict after each.
func (r *run) read() (free bool) {
	for len(r.inbox) > 0 && r.inbox[0].at <= r.now-r.lag {
		r.report(r.inbox[0])
		r.inbox = slices.Delete(r.inbox, 0, 1)
		free = free || r.judge.Free()
	}
	for _, s := range r.judge.suspects {
		s.Read(r.now - r.lag)
	}
	return free || r.judge.Free()
}

func (r *run) report(a arrival) {
	if a.kind == claim || a.kind == broadcastClaim {
		maybeSwitch := a.kind == broadcastClaim || !r.distinct && a.at <= r.broadcastAt+r.terms.Answer
		if r.judge.Claimed(macs[a.from:a.from+1], a.at, maybeSwitch) != nil {
			r.targets = append(r.targets, a.from)
		}
		return
	}
	asked := never
	r.open[a.from] = slices.DeleteFunc(r.open[a.from], func(t Time) bool { return a.at-t >= time.Second })
	if open := r.open[a.from]; a.kind == reply && len(open) > 0 { // an answer belongs to the oldest open request
		asked, r.open[a.from] = open[0], open[1:]
	}
	for i, s := range r.judge.suspects {
		switch {
		case a.from == witness:
			s.Witnessed(asked, a.at)
		case a.from != r.targets[i]:
		case a.kind == reply:
			s.Answered(asked, a.at, r.needed)
		case a.kind == echo:
			s.Echoed(a.at)
		default:
			s.Heard(a.at)
		}
	}
}

// mayLose returns the longest run of lost probes that the rules allow for.
func (w *world) mayLose(h *host) int {
	silent := w.terms.Probes
	if w.witness == never {
		silent *= 2
	}
	if h.unasked || h.unlisted {
		return silent - 1
	}
	return min(silent, w.needed) - 1
}

// A draw makes the random choices of one seed.
type draw struct{ *rand.Rand }

func (d draw) coin() bool { return d.IntN(2) == 0 }

// upTo prefers the two extremes.
func (d draw) upTo(t Time) Time {
	return [...]Time{0, t, Time(d.IntN(int(t/instant)+1)) * instant}[d.IntN(3)]
}

// world returns an undisturbed world.
func (d draw) world() *world {
	w := &world{needed: 3 + d.IntN(3), expiry: forever, witness: never, lag: d.upTo(d.upTo(2 * tick)), thrifty: d.coin(), distinct: d.coin(), proxy: d.IntN(4) == 0}
	w.terms = Terms{Probes: 3 + d.IntN(3), Answer: instant + d.upTo(5*tick)}
	w.terms.Pause = w.terms.Answer + d.upTo(4*tick)
	if d.IntN(4) > 0 {
		w.witness = d.upTo(6 * tick)
	}
	for range 1 + d.IntN(2)*d.IntN(len(macs)) {
		w.hosts = append(w.hosts, host{
			until: d.upTo(15 * tick), dies: d.coin(), roundTrip: d.upTo(w.terms.Answer), unlisted: d.IntN(4) == 0, unasked: d.IntN(3) == 0,
		})
	}
	return w
}

// schedule returns a sender that changes its mind at random.
func (d draw) schedule() func(int) frames {
	send := frames(d.IntN(4))
	return func(int) frames {
		if d.IntN(3) == 0 {
			send = min(frames(d.IntN(5)), probes|requests)
		}
		return send
	}
}

// disturbances are the worst that the rules allow for. Each changes a world and its first host.
var disturbances = map[string]func(d draw, w *world, h *host){
	"duplicate": func(d draw, w *world, _ *host) { w.doubled = 1 + d.IntN(12) },
	"losses":    func(d draw, w *world, h *host) { h.passes, h.lost = d.IntN(4), w.mayLose(h) },
	"stall": func(d draw, w *world, h *host) {
		from := d.upTo(5 * tick)
		h.stall = span{from, from + w.terms.Pause - h.roundTrip, d.coin()}
	},
	"stall and one loss": func(_ draw, w *world, h *host) {
		h.unasked, h.stall.until, h.lost = true, w.terms.Pause-h.roundTrip, 1
	},
	"blackout": func(d draw, w *world, _ *host) {
		from := d.upTo(d.upTo(8 * tick))
		w.witness, w.blackout = max(w.witness, 0), span{from, from + d.upTo(12*tick), d.coin()}
	},
	"policer": func(d draw, _ *world, h *host) { h.unlisted, h.policed = false, d.upTo(time.Second) },
	"only pings": func(_ draw, w *world, h *host) {
		h.unlisted, h.stall.until, h.chatter, w.expiry = false, forever, echo, 30*tick
	},
	"flood": func(_ draw, w *world, h *host) {
		h.unlisted, h.unasked, h.chatter, h.lost = false, true, other, 6*w.terms.Probes-1
	},
	"dead witness": func(_ draw, w *world, _ *host) { w.witness, w.expiry = forever, 30*tick },
	"short terms": func(d draw, _ *world, h *host) {
		h.unlisted, h.hasty, h.greets = false, true, claim+kind(d.IntN(int(other)))
	},
	// The first host stalls for longer than its terms allow, but is back long before another one lets go.
	"long stall": func(_ draw, w *world, h *host) {
		h.stall.until = 15 * tick
		w.hosts, w.distinct = append(w.hosts[:1], host{until: h.stall.until + w.terms.Answer + time.Second + 2*tick, chatter: claim, dies: true}), true
	},
}
