package announcer

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
	"github.com/consul-vip/consul-vip/internal/latest"
)

const (
	// checkRate is the number of frames per second of all host checks of a Wire together. With more checks their
	// intervals get longer.
	checkRate = 1000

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
	answers   latest.Wake // set by the reader after each answer of the host

	state     HostState
	sampler   lossSampler
	silence   silence
	refreshed time.Time // when the witnesses were last pinged while the host answered
	halfway   time.Time // when the silence had reached half of the misses
	load      int       // this check's part of Wire.checkLoad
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

func (h *hostCheck) run(ctx context.Context) error {
	defer h.neighbor.watch(h.answers)()
	defer h.listenTo(Canary{Wire: h.wire})
	defer h.setLoad(0)
	for {
		res, err := h.reserve(ctx)
		if err == nil {
			err = h.once(ctx, h.begin(res))
			res.Release()
		}
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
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
	pinged := h.wire.neighbors.ping(h.neighbor)
	if !pinged {
		if err := h.request(ctx, iv); err != nil {
			return err
		}
	}
	sent := !iv.void
	if err := h.awaitAnswer(ctx, iv, iv.length/2); err != nil {
		return err
	}
	h.sampler.count(iv.began, sent) // before the host is asked again
	if err := h.askAgain(ctx, iv, pinged); err != nil {
		return err
	}
	if err := h.awaitEnd(ctx, iv, iv.length); err != nil {
		return err
	}
	if h.hear(iv); iv.heard {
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

// begin begins an interval. It is longer than configured if there are many checks. All
// checks of an interval end theirs together, so that they wake the process once.
func (h *hostCheck) begin(res pace.Reservation) *interval {
	frames := 1
	if h.silence.missed > 0 {
		frames = 4 // also the host again, a witness and the canary
	}
	h.setLoad(frames)
	h.answers.Clear() // those of the last interval
	busy := time.Duration(h.wire.checkLoad.Load()) * time.Second / checkRate
	length, now := max(h.config.Interval, busy), time.Now()
	late := time.Duration(now.UnixNano()) % length
	if late > length/4 {
		late -= length
	}
	return &interval{began: now, length: length - late, res: res}
}

// setLoad sets how many frames per interval this check sends.
func (h *hostCheck) setLoad(frames int) {
	h.wire.checkLoad.Add(int64(frames - h.load))
	h.load = frames
}

// awaitAnswer waits for the first answer, or until the interval has lasted for d.
func (h *hostCheck) awaitAnswer(ctx context.Context, iv *interval, d time.Duration) error {
	end := iv.began.Add(d)
	for !iv.heard {
		if err := sleepUntil(ctx, end, h.answers); err != nil {
			return err
		}
		if late := time.Since(end); late >= 0 {
			iv.void = iv.void || late >= iv.length/4
			break
		}
		h.hear(iv)
	}
	return nil
}

// awaitEnd waits until the interval has lasted for d. Only the first answer wakes it meanwhile.
func (h *hostCheck) awaitEnd(ctx context.Context, iv *interval, d time.Duration) error {
	if err := h.awaitAnswer(ctx, iv, d); err != nil {
		return err
	}
	return sleepUntil(ctx, iv.began.Add(d), nil)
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
	if h.canary = canary; canary.Wire.family.has(canary.Addr) {
		h.listener = canary.Wire.receiver.onClaim(canary.Addr, func(c Claim) {
			if h.config.Host.Has(c.MAC) {
				h.answers.Set()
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
	for _, w := range wires {
		last = later(last, w.receiver.heard.from(h.config.Host.MACs...))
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
	}
	if h.config.AllMissed != nil {
		h.config.AllMissed.Add(1)
	}
	dies := !h.state.Dead && missed >= h.config.Misses && h.state.Heard >= h.config.Misses && !h.cutOff()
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
