package announcer

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

const (
	// checkRate is the number of frames per second of all host checks of a Wire together. With more checks their
	// intervals get longer.
	checkRate = 1000

	// relaxation is how many times longer the intervals of a relaxed check are.
	relaxation = 3

	// missLasts is for how many intervals a miss shows that the host is still silent. The next miss takes one and a half.
	missLasts = 2

	// Hosts that fall silent within splitTime, or splitIntervals if that is longer, may be behind the same partition. The
	// witnesses are pinged three times within splitTime.
	splitTime      = 3 * refreshPause
	splitIntervals = 5
)

// CheckHost asks a host once per interval for its own address, until ctx ends (nil) or
// the Wire is closed (ErrClosed). It calls changed when the host is dead, when it is
// heard again, and when it has been heard c.Misses times, before which it cannot be
// dead. changed is called in the goroutine of the caller and must not block.
//
// An interval is missed if the host sent nothing in it, but a new answer of a witness arrived, which may be up to a
// second late. Before the last miss the host gets half an interval more. An interval is ignored if no witness answered,
// the host could not be asked, or frames wait unread: it neither counts nor resets the misses.
//
// A Wire with [Options.Pings] pings instead, as long as the host answers pings. Only ARP can count the last three
// misses, and those of a dead host.
//
// All checks of a Wire share 1,000 frames per second.
func (w *Wire) CheckHost(ctx context.Context, c HostCheckConfig, changed func(HostState)) error {
	if err := c.check(w.family); err != nil {
		return err
	}
	if err := newHostCheck(w, c, changed).run(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

// hostCheck is one call of CheckHost, whose goroutine owns it. Its methods return ErrClosed or the cause of ctx.
type hostCheck struct {
	wire      *Wire
	config    HostCheckConfig
	changed   func(HostState)
	neighbor  *neighbor
	witnesses *witnesses
	alarm     alarm // woken by each ARP answer of the host, and at the end of the context

	state     HostState
	sampler   lossSampler
	silence   hostSilence
	refreshed time.Time // when the witnesses were last pinged while the host answered
	halfway   time.Time // when the silence had reached half of the misses
	load      int       // this check's part of Wire.checkLoad
	canary    Canary    // its Wire is not nil
	listener  *Listener // to the canary; nil: none
}

// An interval begins with a ping or a request. If the previous interval had no answer, a followUp is sent as well.
type interval struct {
	began  time.Time
	length time.Duration
	res    pace.Reservation
	heard  bool // the host has answered
	unsent bool // a request or a probe could not be sent
	missed bool

	followUp followUp
	usedARP  bool // in the follow-up
}

func newHostCheck(w *Wire, c HostCheckConfig, changed func(HostState)) *hostCheck {
	n := w.neighbors.of(c.Host, c.Source)
	return &hostCheck{
		wire: w, config: c, changed: changed, neighbor: n, witnesses: &witnesses{}, alarm: newAlarm(w.sender.sock),
		state: HostState{Since: time.Now()}, sampler: lossSampler{neighbors: w.neighbors, neighbor: n}, canary: Canary{Wire: w},
	}
}

// run checks the host until ctx or the Wire ends. Call it once.
func (h *hostCheck) run(ctx context.Context) error {
	defer h.alarm.Close()
	defer context.AfterFunc(ctx, h.alarm.Wake)()
	defer h.neighbor.watch(h.alarm)()
	defer h.listenTo(Canary{Wire: h.wire})
	defer h.setLoad(0)
	for {
		h.pauseIfDeaf(ctx)
		res, err := h.reserve(ctx)
		if err == nil {
			err = h.once(ctx, h.begin(res))
			res.Release()
		}
		err = cmp.Or(err, context.Cause(ctx))
		if err != nil {
			return err
		}
	}
}

// pauseIfDeaf pauses a relaxed check while this host may have stopped receiving. Its frames would make it look alive to
// the hosts that check it, and keep its addresses from moving.
func (h *hostCheck) pauseIfDeaf(ctx context.Context) {
	for h.stretch() > 1 && h.wire.receiver.requests.justStopped(time.Now()) && ctx.Err() == nil {
		h.alarm.SleepUntil(time.Now().Add(h.config.Interval))
	}
}

// reserve reserves frames if the interval has to ask a silent host by ARP. Under a budget, all other intervals only
// ping. A host that drops pings is then never declared dead, nor is any host while the hosts take turns: its session
// would end sooner, and the check would use up the frames that proofs need.
func (h *hostCheck) reserve(ctx context.Context) (pace.Reservation, error) {
	budget := h.wire.sender.budget
	if !budget.Limited() || budget.Rotates() || !h.needsARP() {
		return budget.NoFrames(), nil
	}
	res, err := h.wire.sender.reserve(ctx, pace.Demand{Class: pace.CheckClass, Frames: pace.RoundFrames})
	if err == nil && !h.needsARP() { // during the wait, the dead host's addresses may have been taken over
		res.Release()
		return budget.NoFrames(), nil
	}
	return res, err
}

// needsARP reports whether the next interval of a silent host is worth frames of the budget.
func (h *hostCheck) needsARP() bool {
	if !h.wire.sender.canPing() || h.neighbor.pinged().drops || h.silence.intervals <= 1 {
		return false
	}
	host := h.facts(true)
	next := h.silence.next(host, time.Now())
	return (!h.state.Dead || host.needed) && (next == hostByARP || next == byARP)
}

// once runs one interval. While the host answers, the check wakes only at its end.
func (h *hostCheck) once(ctx context.Context, iv *interval) error {
	pinged, err := h.ask(ctx, iv)
	if err != nil {
		return err
	}
	asked := pinged || !iv.unsent
	if h.state.Dead { // look early for a ping's answer, which wakes nobody: if the host is back, the caller must announce
		h.awaitAnswer(ctx, iv, iv.began.Add(minRound))
	}
	for _, part := range []time.Duration{iv.length / 2, iv.length} {
		if h.silence.intervals > 0 {
			h.awaitAnswer(ctx, iv, iv.began.Add(part))
		}
		if h.silence.intervals > 0 && asked && !iv.missed {
			h.judge(ctx, iv)
		}
	}
	if h.silence.intervals == 0 {
		h.awaitTick(ctx, iv)
	}
	h.sampler.count(iv.began, asked)
	if !iv.heard {
		h.silence.add(iv.began, iv.usedARP, iv.missed && (h.state.Dead || h.silence.missed < h.config.Misses))
		return nil
	}
	h.countHeard()
	return h.refreshWitnesses(ctx, iv)
}

// judge counts a miss if a witness has answered again, and the host has not. The witness was asked after the host, so a
// full send queue or a late process delays both alike and causes no miss.
func (h *hostCheck) judge(ctx context.Context, iv *interval) {
	at, ok := h.witnessed()
	if !ok {
		return
	}
	if h.silence.missed+1 >= h.config.Misses { // the host may be a little slower than the witness
		h.awaitAnswer(ctx, iv, at.Add(h.config.Interval/2))
	}
	if h.backlogged() { // usually the reader is only busy with one frame
		h.awaitAnswer(ctx, iv, time.Now().Add(iv.length/8))
	}
	backlogged := h.backlogged()
	h.hear(iv)
	if !iv.heard && !backlogged && ctx.Err() == nil {
		iv.missed, h.silence.witnessed = true, at
		h.countMissed(at)
	}
}

// witnessed returns the time of a witness's answer that has not yet confirmed a miss. The last misses need an answer by
// ARP, because a switch that drops ARP but passes pings could make a living host look dead.
func (h *hostCheck) witnessed() (at time.Time, ok bool) {
	s := &h.silence
	at = h.witnesses.lastReply().at
	s.byARP.expire(at)
	if at.After(s.witnessed) && s.byARP.close(at) {
		return at, true
	}
	at = h.witnesses.lastSeen()
	return at, at.After(s.witnessed) && !s.deciding(h.config.Misses)
}

// backlogged reports whether an answer of the host may wait unread.
func (h *hostCheck) backlogged() bool {
	return !h.wire.receiver.idle() || !h.canary.Wire.receiver.idle()
}

// length returns the length of an interval, which is longer than configured if there are many checks.
func (h *hostCheck) length() time.Duration {
	return time.Duration(h.stretch()) * max(h.config.Interval, time.Duration(h.wire.checkLoad.Load())*time.Second/checkRate/relaxation)
}

// stretch returns how many ordinary intervals one of this check lasts.
func (h *hostCheck) stretch() int {
	if h.config.Relaxed != nil && h.config.Relaxed() && !h.state.Dead {
		return relaxation
	}
	return 1
}

// established reports whether the host may be declared dead. If it has hardly ever answered, the check may be filtered.
func (h *hostCheck) established() bool { return h.config.Presumed || h.state.Heard >= h.config.Misses }

// begin starts an interval. The one after the first silent interval is half as long, to make up for noticing the silence late.
func (h *hostCheck) begin(res pace.Reservation) *interval {
	frames := 1
	if h.silence.missed > 0 {
		frames = 4 // also a request, a witness and the canary
	}
	h.setLoad(frames)
	iv := &interval{began: time.Now(), length: h.length(), res: res}
	if h.silence.intervals == 1 {
		iv.length /= 2
		h.silence.witnessed = iv.began.Add(-1)
	}
	return iv
}

// setLoad sets how many frames per interval this check sends.
func (h *hostCheck) setLoad(frames int) {
	frames *= relaxation / h.stretch()
	h.wire.checkLoad.Add(int64(frames - h.load))
	h.load = frames
}

// awaitAnswer waits until the host is heard, or until a time.
func (h *hostCheck) awaitAnswer(ctx context.Context, iv *interval, until time.Time) {
	for over := false; !iv.heard && !over && ctx.Err() == nil; h.hear(iv) {
		h.alarm.SleepUntil(until)
		over = !time.Now().Before(until)
	}
}

// awaitTick ends an interval together with those of all checks of its length, so that they wake the process once.
func (h *hostCheck) awaitTick(ctx context.Context, iv *interval) {
	length := h.length()
	earliest := iv.began.Add(length / 4)
	end := earliest.Add(length - time.Duration(earliest.UnixNano())%length)
	for time.Now().Before(end) && ctx.Err() == nil {
		h.alarm.SleepUntil(end)
	}
	h.hear(iv)
}

// listenTo makes the host's claims of the canary wake the check.
func (h *hostCheck) listenTo(canary Canary) {
	if canary == h.canary {
		return
	}
	if h.listener != nil {
		h.listener.Close()
		h.listener = nil
	}
	h.canary = canary
	if canary.Wire.family.has(canary.Addr) {
		h.listener = canary.Wire.receiver.onClaim(canary.Addr, func(c Claim) {
			if h.config.Host.Has(c.MAC) {
				h.alarm.Wake()
			}
		})
	}
}

// hear checks whether the host has sent a frame since the last call. Any frame shows that it lives: it may have no address
// of its own at the moment, or not answer for it.
func (h *hostCheck) hear(iv *interval) {
	wires := append(make([]*Wire, 0, 4), h.wire, h.canary.Wire) // with room for both families, it stays on the stack
	if h.config.Others != nil {
		wires = append(wires, h.config.Others()...)
	}
	var last time.Time
	for i, w := range wires {
		if !slices.Contains(wires[:i], w) {
			last = later(last, w.receiver.heard.from(h.config.Host.MACs...))
		}
	}
	last = later(last, h.neighbor.lastSeen()) // after a flood of MACs, heard has forgotten the host
	if !last.After(h.state.Since) {
		return
	}
	h.state.Since, iv.heard = last, true
	h.silence = hostSilence{}
	h.setMissed(0)
	if h.state.Dead {
		h.state.Dead = false
		h.state.Indirect = slices.ContainsFunc(wires, func(w *Wire) bool { return !w.receiver.indirect.from(h.config.Host.MACs...).Before(last) })
		h.changed(h.state)
	}
}

func (h *hostCheck) countHeard() {
	if h.state.Heard == math.MaxInt {
		return // after some months, where an int has 32 bits
	}
	h.state.Heard++
	if h.state.Heard == h.config.Misses {
		h.changed(h.state)
	}
}

// countMissed counts a miss that a witness confirmed at the given time, and declares the host dead after enough of them.
func (h *hostCheck) countMissed(at time.Time) {
	missed := h.silence.missed + 1
	h.setMissed(missed)
	if missed == 1 {
		h.silence.firstMiss = at
	}
	if missed == (h.config.Misses+1)/2 {
		h.halfway = at
		if h.config.Halfway != nil {
			h.config.Halfway()
		}
	}
	if h.config.AllMissed != nil {
		h.config.AllMissed.Add(1)
	}
	roundTrip := h.neighbor.roundTrip() // when a stalled switch resumes, a near witness answers that much sooner than the host
	if h.state.Heard > 0 && h.state.Since.Sub(h.neighbor.lastSeen()) > maxAnswer {
		roundTrip = max(roundTrip, UnmeasuredSilence/2) // unmeasured: the host sent frames, but did not answer for its own address
	}
	outwaited := time.Since(later(h.silence.firstMiss, h.silence.canary)) > roundTrip
	dies := !h.state.Dead && missed >= h.config.Misses && outwaited && h.established()
	if dies && h.cutOff() {
		dies = false
		h.logCutOff()
	}
	if dies {
		h.silence.dead = time.Now()
	}
	if (dies || h.state.Dead) && h.config.Silent != nil {
		h.config.Silent(at.Add(missLasts * h.length()))
	}
	if dies {
		h.state.Dead = true
		h.changed(h.state)
	}
}

// cutOff reports whether the other members fell silent together with the host, and none has answered since half of the
// misses were counted. Then this host is on the small side of a partition, and must not declare the host dead. The
// gateway cannot show that: in some fabrics each switch answers for it, on both sides.
func (h *hostCheck) cutOff() bool {
	if h.wire.sender.budget.Limited() { // members that drop pings are not asked regularly, so assume that they were up
		members := h.witnesses.presentMembers()
		return len(members) > 0 && !anySeenAfter(members, h.halfway)
	}
	together := max(splitTime, splitIntervals*h.config.Interval) + 2*h.config.Interval // answers may have got lost before
	members := h.witnesses.members()
	return anySeenAfter(members, h.state.Since.Add(-together)) && !anySeenAfter(members, h.halfway)
}

// logCutOff says once in each silence why the host is not declared dead.
func (h *hostCheck) logCutOff() {
	if !h.silence.logged {
		h.silence.logged = true
		h.wire.log.Warn("not taking over yet, because all other members fell silent at once", "host", h.config.Host.Addr.String())
	}
}

func (h *hostCheck) setMissed(n int) {
	h.silence.missed = n
	if h.config.Missed != nil {
		h.config.Missed.Store(int64(n))
	}
}
