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

	// missLasts is for how many intervals a miss counts, from when the host was last asked. The next miss is known
	// after one and a half.
	missLasts = 2

	// splitTime is the time within which hosts seem to fall silent together if a segment splits. Each is pinged three
	// times in it.
	splitTime = 3 * refreshPause
)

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
	silence   silence
	refreshed time.Time // when the witnesses were last pinged while the host answered
	halfway   time.Time // when the silence had reached half of the misses
	load      int       // this check's part of Wire.checkLoad
	behind    bool      // the last interval has lasted into the first half of the next
	canary    Canary    // its Wire is not nil
	listener  *Listener // to the canary; nil: none
}

// An interval begins with a ping or a request. If that has no answer by the middle, a follow-up asks again.
type interval struct {
	began  time.Time
	length time.Duration
	res    pace.Reservation
	again  time.Time // when the host was asked again, right before the witness
	heard  bool      // the host has answered
	void   bool      // it cannot be a miss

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

// reserve reserves the frames of an interval that has to ask a silent host by ARP. Under a budget all others only ping.
// So there is no verdict on a host that drops pings, or if the hosts ask in rotation: it would come later than Consul's,
// and take the frames of the proofs.
func (h *hostCheck) reserve(ctx context.Context) (pace.Reservation, error) {
	budget := h.wire.sender.budget
	if !budget.Limited() || budget.Rotates() || !h.needsARP() {
		return budget.NoFrames(), nil
	}
	res, err := h.wire.sender.reserve(ctx, pace.Demand{Lane: pace.CheckLane, Frames: pace.RoundFrames})
	if err == nil && !h.needsARP() { // the addresses of a dead host are bound meanwhile
		res.Release()
		return budget.NoFrames(), nil
	}
	return res, err
}

// needsARP reports whether the next interval of a silent host is worth frames of the budget.
func (h *hostCheck) needsARP() bool {
	if !h.wire.sender.canPing() || h.neighbor.pinged().drops || h.silence.intervals == 0 {
		return false
	}
	host := h.facts(true)
	next := h.silence.next(host, time.Now())
	return (!h.state.Dead || host.needed) && (next == hostByARP || next == byARP)
}

// once runs one interval.
func (h *hostCheck) once(ctx context.Context, iv *interval) error {
	asked, pinged := time.Now(), h.wire.neighbors.ping(h.neighbor)
	if !pinged {
		if err := h.request(ctx, iv); err != nil {
			return err
		}
	}
	sent := !iv.void
	if err := h.awaitFirstAnswer(ctx, iv, pinged); err != nil {
		return err
	}
	h.sampler.count(asked, sent) // before the host is asked again
	if err := h.askAgain(ctx, iv, pinged); err != nil {
		return err
	}
	if err := h.awaitEnd(ctx, iv, iv.length); err != nil {
		return err
	}
	if iv.heard {
		h.countHeard()
		return nil
	}
	if h.backlogged() { // as a rule, one frame is just being read
		if err := h.awaitEnd(ctx, iv, iv.length+iv.length/8); err != nil {
			return err
		}
	}
	backlogged := h.backlogged()
	h.hear(iv) // after a pause of the process, an answer and the end are seen at once
	switch {
	case iv.heard:
		h.countHeard()
	case !iv.void && !backlogged && h.witnessed(iv):
		h.countMissed(iv)
	default:
		h.silence.add(iv.began, iv.usedARP, false)
	}
	return nil
}

// witnessed reports whether a witness confirms the host's silence in an interval. A switch may drop ARP and pass
// pings, so only ARP vouches for ARP.
func (h *hostCheck) witnessed(iv *interval) bool {
	if iv.followUp == byARP {
		return h.witnesses.answered(iv.again)
	}
	return iv.followUp != noFollowUp && !h.silence.deciding(h.config.Misses) && h.witnesses.seen(iv.again)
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

// established reports whether the host's silence means anything. One that has hardly been heard may never answer.
func (h *hostCheck) established() bool { return h.config.Presumed || h.state.Heard >= h.config.Misses }

// begin begins an interval. All checks with one length end theirs together, so that they wake the process once.
func (h *hostCheck) begin(res pace.Reservation) *interval {
	frames := 1
	if h.silence.missed > 0 {
		frames = 4 // also the host again, a witness and the canary
	}
	h.setLoad(frames)
	length, now := h.length(), time.Now()
	if h.behind {
		h.behind, now = false, now.Add(-length/2)
	}
	late := time.Duration(now.UnixNano()) % length
	if late > length/4 {
		late -= length
	}
	return &interval{began: now, length: length - late, res: res}
}

// setLoad sets how many frames per interval this check sends.
func (h *hostCheck) setLoad(frames int) {
	frames *= relaxation / h.stretch()
	h.wire.checkLoad.Add(int64(frames - h.load))
	h.load = frames
}

// awaitFirstAnswer waits until the follow-up is due, which is in the middle of the interval.
//
// While a host answers pings, the check sleeps to the end instead, and so wakes once for each interval. If the answer is
// missing then, the follow-up takes the first half of the next interval, which is left with its second half. So the
// verdict comes at the same time, after as many follow-ups.
func (h *hostCheck) awaitFirstAnswer(ctx context.Context, iv *interval, pinged bool) error {
	switch {
	case pinged && h.state.Dead: // the answer to a ping wakes nobody, and the caller must announce soon
		if err := h.awaitAnswer(ctx, iv, min(minRound, iv.length/2)); err != nil {
			return err
		}
	case pinged && h.silence.intervals == 0 && h.config.Misses > 1:
		if err := h.awaitAnswer(ctx, iv, iv.length); err != nil || iv.heard {
			return err
		}
		end := iv.began.Add(iv.length)
		iv.length = min(iv.length, h.length())
		iv.began, h.behind = end.Add(-iv.length/2), true
		return nil
	}
	return h.awaitAnswer(ctx, iv, iv.length/2)
}

// awaitAnswer waits until the host is heard, or the interval has lasted for d.
func (h *hostCheck) awaitAnswer(ctx context.Context, iv *interval, d time.Duration) error {
	for end, over := iv.began.Add(d), false; !iv.heard && !over && ctx.Err() == nil; h.hear(iv) {
		h.alarm.SleepUntil(end)
		late := time.Since(end)
		over, iv.void = late >= 0, iv.void || late >= iv.length/4
	}
	return context.Cause(ctx)
}

// awaitEnd waits until the interval has lasted for d.
func (h *hostCheck) awaitEnd(ctx context.Context, iv *interval, d time.Duration) error {
	end := iv.began.Add(d)
	if err := h.awaitAnswer(ctx, iv, d); err != nil || !time.Now().Before(end) {
		return err
	}
	for time.Now().Before(end) && ctx.Err() == nil {
		h.alarm.SleepUntil(end)
	}
	h.hear(iv)
	return context.Cause(ctx)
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
	wires := []*Wire{h.wire, h.canary.Wire}
	if h.config.Others != nil {
		wires = append(wires, h.config.Others()...)
	}
	var last time.Time
	for i, w := range wires {
		if !slices.Contains(wires[:i], w) {
			w.receiver.pollPings()
			last = later(last, w.receiver.heard.from(h.config.Host.MACs...))
		}
	}
	last = later(last, h.neighbor.lastSeen()) // after a flood of MACs, heard has forgotten the host
	if !last.After(h.state.Since) {
		return
	}
	h.state.Since, iv.heard = last, true
	h.silence = silence{}
	h.setMissed(0)
	if h.state.Dead {
		h.state.Dead = false
		h.changed(h.state)
	}
}

// countHeard counts an interval with an answer.
func (h *hostCheck) countHeard() {
	if h.state.Heard == math.MaxInt {
		return // after some months, where an int has 32 bits
	}
	h.state.Heard++
	if h.state.Heard == h.config.Misses {
		h.changed(h.state)
	}
}

// countMissed counts a missed interval.
func (h *hostCheck) countMissed(iv *interval) {
	missed := h.silence.missed + 1
	h.setMissed(missed)
	if missed == (h.config.Misses+1)/2 {
		h.halfway = iv.began
		if h.config.Halfway != nil {
			h.config.Halfway()
		}
	}
	if h.config.AllMissed != nil {
		h.config.AllMissed.Add(1)
	}
	dies := !h.state.Dead && missed >= h.config.Misses && h.established() && !h.cutOff()
	if dies {
		h.silence.dead = time.Now()
	}
	h.silence.add(iv.began, iv.usedARP, dies || h.state.Dead || missed < h.config.Misses)
	if (dies || h.state.Dead) && h.config.Silent != nil {
		h.config.Silent(iv.again.Add(missLasts * max(iv.length, h.config.Interval)))
	}
	if dies {
		h.state.Dead = true
		h.changed(h.state)
	}
}

// cutOff reports whether the other members fell silent together with the host, and have been silent for half of the
// misses. Then this host is on the small side of a split. The gateway may answer on both sides, because in some fabrics
// each switch answers for it.
func (h *hostCheck) cutOff() bool {
	if h.wire.sender.budget.Limited() { // a member that drops pings was not asked before, and may have been there
		members := h.witnesses.presentMembers()
		return len(members) > 0 && !anySeenAfter(members, h.halfway)
	}
	together := max(splitTime, (slowdown+1)*h.config.Interval) + 2*h.config.Interval // answers may have got lost before
	members := h.witnesses.members()
	return anySeenAfter(members, h.state.Since.Add(-together)) && !anySeenAfter(members, h.halfway)
}

// setMissed sets the number of intervals in a row that were missed.
func (h *hostCheck) setMissed(n int) {
	h.silence.missed = n
	if h.config.Missed != nil {
		h.config.Missed.Store(int64(n))
	}
}
