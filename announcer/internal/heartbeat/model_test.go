package heartbeat

import (
	"math/rand/v2"
	"slices"
	"time"
)

// The model's time passes in instants. Nothing goes wrong before the onset, so that the host is heard often enough.
const (
	instant  = 10 * time.Millisecond
	interval = 4 * instant
	onset    = 50 * interval
	forever  = time.Hour
)

// A moment is the time since the check began.
type moment = time.Duration

func date(m moment) time.Time { return time.Unix(0, int64(m)) }

// A span is a time in which frames are dropped, or held.
type span struct {
	from, until moment
	holds       bool
}

func since(m moment) span { return span{from: m, until: forever} }

func (s span) has(m moment) bool { return s.from <= m && m < s.until }

// pass returns when a frame has passed all spans, or forever.
func pass(at moment, spans ...span) moment {
	for _, s := range spans {
		switch {
		case !s.has(at):
		case s.holds:
			at = s.until
		default:
			return forever
		}
	}
	return at
}

// A world is a segment with a standby, the host that it checks, a witness and another member.
type world struct {
	misses   int
	presumed bool

	// The host.
	roundTrip  time.Duration
	unmeasured bool
	stalls     []span
	fallback   bool // it is also asked for one
	mute       span // it answers only for the fallback
	firewall   span // it drops pings
	lostRounds int  // so many rounds after the onset do not reach it

	// The others.
	witnessTrip time.Duration
	memberGone  span

	// The standby.
	blackout span // of its port
	strays   int  // answers of the witness that pass the blackout
	policer  span // its port drops ARP
	refused  span // it cannot send to the host
	unread   span // the host's frames wait in its socket
	busy     bool // its other checks ask the witness all the time
	capped   bool // it asks the member only during a silence
	noBudget span // it only pings
}

// pause returns how long a host may stall, together with two round trips: a stall also drops the answers under way.
func (w *world) pause() time.Duration { return time.Duration(w.misses-1) * interval }

// An inbox has the arrivals of one kind of frame.
type inbox struct {
	underWay []moment
	last     time.Time
}

func (b *inbox) add(at moment) {
	if at < forever {
		i, _ := slices.BinarySearch(b.underWay, at)
		b.underWay = slices.Insert(b.underWay, i, at)
	}
}

func (b *inbox) latest(now moment) time.Time {
	for len(b.underWay) > 0 && b.underWay[0] <= now {
		b.last, b.underWay = date(b.underWay[0]), b.underWay[1:]
	}
	return b.last
}

// A sender decides whether an interval of a silence uses ARP, and how late it ends.
type sender func(State) (byARP bool, late time.Duration)

// steady uses as little ARP as the judge allows, and is never late.
func steady(s State) (bool, time.Duration) { return s.Deciding(), 0 }

// A run is one check in a world.
type run struct {
	world
	judge *Judge
	now   moment
	died  moment // the first verdict

	host, ownAddress, witness, witnessARP, member inbox
}

// check returns when the judge finds the host dead, or forever if not before the horizon.
func (w *world) check(horizon moment, send sender) moment {
	r := run{world: *w, died: forever, judge: New(interval, w.misses, w.presumed, date(-1))}
	for r.now < horizon && r.died == forever {
		r.once(send)
	}
	return r.died
}

// once runs one interval at the pace that the rules assume.
func (r *run) once(send sender) {
	s, began := r.judge.State(), r.now
	length, byARP, late := interval, false, time.Duration(0)
	if s.Intervals == 1 {
		length /= 2
	}
	if s.Intervals > 0 {
		byARP, late = send(s)
	}
	if r.now < onset {
		late = 0
	}
	r.ask(s, byARP && !r.noBudget.has(r.now))
	for _, look := range []moment{began + length/2, began + length + late} {
		r.wait(date(look))
		if due, ok := r.judge.Witnessed(r.witnessARP.latest(r.now), r.witness.latest(r.now)); ok {
			r.read() // the judge must not rely on the wait
			r.wait(due)
			r.read()
		}
	}
	r.judge.Ended()
}

func (r *run) ask(s State, byARP bool) {
	sent := !r.refused.has(r.now)
	if sent {
		r.askHost(byARP, r.fallback && s.Missed > 0)
	}
	refresh := r.now%RefreshPause < interval
	if s.Intervals > 0 || refresh {
		r.askWitness(byARP)
	}
	if s.Intervals > 0 || refresh && !r.capped {
		r.member.add(r.trip(false, 0, r.memberGone))
	}
	r.judge.Asked(Round{Began: date(r.now), Sent: sent, ByARP: sent && byARP})
}

func (r *run) askHost(byARP, forFallback bool) {
	if forFallback {
		r.judge.AskedFallback(date(r.now))
	}
	switch back := r.trip(byARP, r.roundTrip, r.stalls...); {
	case !byARP && r.firewall.has(r.now):
	case r.now >= onset && r.lostRounds > 0:
		r.lostRounds--
	case !r.mute.has(r.now):
		r.ownAddress.add(back)
		r.host.add(back)
	case forFallback:
		r.host.add(back)
	}
}

func (r *run) askWitness(byARP bool) {
	back := r.trip(byARP, r.witnessTrip)
	if back >= forever && r.strays > 0 {
		back = r.now + r.witnessTrip
		r.strays--
	}
	r.witness.add(back)
	if byARP {
		r.witnessARP.add(back)
	}
}

// trip returns when the answer to a frame that is sent now is back.
func (r *run) trip(byARP bool, roundTrip time.Duration, stalls ...span) moment {
	port := []span{r.blackout, {}}
	if byARP {
		port[1] = r.policer
	}
	there := pass(pass(r.now, port...), stalls...)
	return pass(pass(there+roundTrip, stalls...), port...)
}

// wait lets the time pass, and reports the host's frames.
func (r *run) wait(until time.Time) {
	for ; date(r.now).Before(until); r.now += instant {
		if r.busy {
			r.askWitness(true)
		}
	}
	if !r.unread.has(r.now) {
		r.judge.Heard(r.host.latest(r.now))
	}
}

func (r *run) read() {
	reading := Reading{At: date(r.now), Backlog: r.unread.has(r.now), Answered: r.ownAddress.latest(r.now)}
	reading.Members = Members{Answered: r.member.latest(r.now), Presumed: r.capped}
	if !r.unmeasured {
		reading.RoundTrip = r.roundTrip
	}
	r.judge.Read(reading)
	if r.judge.State().Dead() {
		r.died = min(r.died, r.now)
	}
}

// A draw makes the random choices of one seed.
type draw struct{ *rand.Rand }

func (d draw) coin() bool { return d.IntN(2) == 0 }

// upTo prefers the two extremes.
func (d draw) upTo(t time.Duration) time.Duration {
	return [...]time.Duration{0, t, time.Duration(d.IntN(int(t/instant)+1)) * instant}[d.IntN(3)]
}

// soon returns a moment shortly after the onset.
func (d draw) soon() moment { return onset + d.upTo(RefreshPause) }

// span returns one that begins soon.
func (d draw) span(length time.Duration) span {
	from := d.soon()
	return span{from, from + length, d.coin()}
}

// world returns an undisturbed world.
func (d draw) world() *world {
	return &world{
		misses: 3 + d.IntN(6), roundTrip: d.upTo(interval / 2), witnessTrip: d.upTo(d.upTo(maxAnswer - instant)),
		fallback: d.coin(), busy: d.coin(), capped: d.coin(),
	}
}

// sender returns one that uses ARP, and is late, always or at random.
func (d draw) sender() sender {
	onlyARP, late := d.coin(), d.upTo(d.upTo(3*interval))
	return func(State) (bool, time.Duration) { return onlyARP || d.coin(), d.upTo(late) }
}
