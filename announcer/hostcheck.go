package announcer

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/latest"
)

// checkRate is the number of frames per second of all host checks of a Wire together.
// With more checks their intervals get longer.
const checkRate = 1000

// HostCheckConfig says which host to check, and how.
type HostCheckConfig struct {
	Host   Host       // with Addr and at least one MAC
	Source netip.Addr // an address of this host on the segment, from which it is asked

	Interval time.Duration // between two requests, more than 0
	Misses   int           // intervals in a row without an answer after which the host is dead, more than 0

	// Canary returns one of the floating addresses of the host, or the zero Canary. From
	// the first miss on the host is also probed for it: a host that no longer has its
	// own address may still serve. It must not block. Nil: there is none.
	Canary func() Canary

	// Others returns the Wires of other families on the segment. A frame of the host on one
	// of them shows as well that it lives. It must not block. Nil: there are none.
	Others func() []*Wire

	// Witnesses returns the witnesses. An interval counts as missed only if one of them
	// has answered in it. Hosts with a MAC of Host do not count. It must not block.
	Witnesses func() Witnesses

	// Missed is set to the number of intervals in a row that were missed, and AllMissed counts
	// all of them. Nil: nobody wants to know.
	Missed    *atomic.Int64
	AllMissed *atomic.Uint64

	// Silent is called after each missed interval of a host that is dead, and before the call that reports
	// the death, with the time until which that miss shows that the host is silent. A host that comes back
	// says nothing by itself, so silence counts only while it is asked. It must not block. Nil: nobody wants
	// to know.
	Silent func(until time.Time)

	// Needed reports whether the caller needs another call of Silent, for a host that has counted as dead for so long.
	// Otherwise a Wire that pings asks the host by ARP only once a second. It must not block. Nil: always.
	Needed func(deadFor time.Duration) bool
}

// A Canary is a floating address of a host that is checked.
type Canary struct {
	Addr   netip.Addr // the zero Addr: there is none
	Source netip.Addr // an address of this host from which to ask for it; may be the zero Addr
	Wire   *Wire      // of its family, on the same interface; nil: the one that checks
}

func (c HostCheckConfig) check(f Family) error {
	switch {
	case !f.has(c.Host.Addr), !f.has(c.Source):
		return fmt.Errorf("check of %s from %s: %w", c.Host.Addr, c.Source, ErrUnsupportedFamily)
	case len(c.Host.MACs) == 0, c.Interval <= 0, c.Misses <= 0, c.Witnesses == nil:
		return fmt.Errorf("check of %s: no MAC, interval, misses or witnesses", c.Host.Addr)
	}
	for _, mac := range c.Host.MACs {
		if !IsStation(mac) {
			return fmt.Errorf("check of %s: %s is not the MAC of one station", c.Host.Addr, mac)
		}
	}
	return nil
}

// HostState is what a host check knows of its host.
type HostState struct {
	Heard int       // intervals with an answer since the check began; never decreases
	Dead  bool      // the last intervals were missed, as many as HostCheckConfig.Misses
	Since time.Time // when the host was heard last, or the check began
}

// CheckHost asks a host once per interval for its own address, until ctx ends (nil) or
// the Wire is closed (ErrClosed). It calls changed when the host is dead, when it is
// heard again, and when it has been heard c.Misses times, before which it cannot be
// dead. changed is called in the goroutine of the caller and must not block.
//
// An interval is missed if nothing was received from the host in it but a witness has
// answered. It is void if no witness has answered either, if a timer of this process was late by a
// quarter of the interval, if a frame was not sent, or if frames wait unread. Void
// intervals neither count nor break a row.
//
// A Wire with [Options.Pings] pings instead, as long as the host answers pings. Only ARP can count the last three
// misses, and those of a dead host.
//
// All checks of a Wire share 1,000 frames per second.
func (w *Wire) CheckHost(ctx context.Context, c HostCheckConfig, changed func(HostState)) error {
	if err := c.check(w.family); err != nil {
		return err
	}
	h := &hostCheck{
		wire: w, config: c, changed: changed, answers: latest.NewWake(),
		neighbor: w.neighbors.of(c.Host, c.Source), witnesses: &witnesses{}, canary: Canary{Wire: w}, state: HostState{Since: time.Now()},
	}
	h.sampling = lossSampling{wire: w, neighbor: h.neighbor, mac: c.Host.MACs[0]}
	defer h.neighbor.watch(h.answers)()
	defer func() { h.follow(Canary{Wire: w}) }()
	defer h.weigh(0)
	for {
		reserved, end, err := h.reserveInterval(ctx)
		if err == nil {
			err = h.once(reserved)
			end()
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		}
	}
}

// hostCheck is one call of CheckHost, whose goroutine owns it.
type hostCheck struct {
	wire      *Wire
	config    HostCheckConfig
	changed   func(HostState)
	neighbor  *neighbor
	witnesses *witnesses
	answers   latest.Wake // set by the reader goroutine after each answer

	state    HostState
	sampling lossSampling
	silence  silence
	greeted  time.Time // when the other members were greeted last
	halfway  time.Time // when half of the misses were there
	weight   int       // frames per interval, as Wire.checks counts them
	canary   Canary    // its Wire is not nil
	listener *Listener // to the canary; nil: none

	mu      sync.Mutex // guards all following fields
	claimed time.Time  // the host's last claim of the canary was received
}

// interval is one interval of a host check.
type interval struct {
	began  time.Time
	length time.Duration
	again  time.Time // when the host was asked again, right before the witness
	heard  bool      // the host has answered
	void   bool      // it cannot be a miss

	inquiry inquiry
	usedARP bool // for the inquiry
}

// once asks the host once, and waits until the interval is over. The error is
// ErrClosed or the cause of ctx.
func (h *hostCheck) once(ctx context.Context) error {
	iv := h.begin()
	pinged := h.wire.ping(h.neighbor)
	if !pinged {
		if err := h.echo(ctx, iv); err != nil {
			return err
		}
	}
	sent := !iv.void
	if err := h.await(ctx, iv, iv.length/2, true); err != nil {
		return err
	}
	h.sampling.count(iv.began, sent) // before the host is asked again
	if err := h.inquire(ctx, iv, pinged); err != nil {
		return err
	}
	if err := h.await(ctx, iv, iv.length, false); err != nil {
		return err
	}
	if h.hear(iv); iv.heard {
		h.countHeard()
		return nil
	}
	if h.backlogged() { // as a rule, one frame is just being read
		if err := h.await(ctx, iv, iv.length+iv.length/8, false); err != nil {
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
	if iv.inquiry == byARP {
		return h.witnesses.answered(iv.again)
	}
	return iv.inquiry != noInquiry && !h.silence.deciding(h.config.Misses) && h.witnesses.seen(iv.again)
}

// backlogged reports whether an answer of the host may wait unread.
func (h *hostCheck) backlogged() bool {
	return !h.wire.idle() || !h.canary.Wire.idle()
}

// begin begins an interval. It is longer than configured if there are many checks. All
// checks of an interval end theirs together, so that they wake the process once.
func (h *hostCheck) begin() *interval {
	frames := 1
	if h.silence.missed > 0 {
		frames = 4 // also the host again, a witness and the canary
	}
	h.weigh(frames)
	h.answers.Clear() // those of the last interval
	busy := time.Duration(h.wire.checks.Load()) * time.Second / checkRate
	length, now := max(h.config.Interval, busy), time.Now()
	late := time.Duration(now.UnixNano()) % length
	if late > length/4 {
		late -= length
	}
	return &interval{began: now, length: length - late}
}

// weigh counts how many frames per interval this check sends.
func (h *hostCheck) weigh(frames int) {
	h.wire.checks.Add(int64(frames - h.weight))
	h.weight = frames
}

// await waits until the interval has lasted for d, and takes note of the first answer. With
// enough it returns then.
func (h *hostCheck) await(ctx context.Context, iv *interval, d time.Duration, enough bool) error {
	end := iv.began.Add(d)
	t := time.NewTimer(time.Until(end))
	defer t.Stop()
	for !enough || !iv.heard {
		answers := h.answers
		if iv.heard {
			answers = nil // another one wakes the process, and tells nothing new
		}
		select {
		case <-answers:
			h.hear(iv)
		case <-t.C:
			iv.void = iv.void || time.Since(end) >= iv.length/4
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// follow listens for the host's claims of the canary.
func (h *hostCheck) follow(canary Canary) {
	if canary == h.canary {
		return
	}
	if h.listener != nil {
		h.listener.Close()
		h.listener = nil
	}
	if h.canary = canary; canary.Wire.family.has(canary.Addr) {
		h.listener = canary.Wire.listenAll(canary.Addr, h.recordClaim)
	}
}

// recordClaim is called by the reader goroutine.
func (h *hostCheck) recordClaim(c Claim) {
	if !h.config.Host.Has(c.MAC) {
		return
	}
	h.mu.Lock()
	h.claimed = c.Received
	h.mu.Unlock()
	h.answers.Set()
}

// hear takes note of an answer that was received since the last one. Any other frame
// shows as well that the host lives: it may have no address of its own at the moment, or
// not answer for it.
func (h *hostCheck) hear(iv *interval) {
	last := h.neighbor.lastSeen()
	for _, w := range h.wires() {
		if other := w.heardFrom(h.config.Host.MACs); other.After(last) {
			last = other
		}
	}
	h.mu.Lock()
	if h.claimed.After(last) {
		last = h.claimed
	}
	h.mu.Unlock()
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

// wires returns the Wire of the check, and the others.
func (h *hostCheck) wires() []*Wire {
	if h.config.Others == nil {
		return []*Wire{h.wire}
	}
	return append(h.config.Others(), h.wire)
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

// missLasts is for how many intervals a miss counts, from when the host was asked last. The next miss is
// known after one and a half.
const missLasts = 2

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

// splitTime is within which time hosts seem to fall silent together if a segment splits. Each is greeted three times
// in it.
const splitTime = 3 * greetPause

// cutOff reports whether the other members fell silent together with the host, and have been since half of
// the misses.
func (h *hostCheck) cutOff() bool {
	if h.wire.budget != nil { // a member that drops pings was not greeted before, and may have been there
		others := h.witnesses.presentOthers()
		return len(others) > 0 && !slices.ContainsFunc(others, func(n *neighbor) bool { return n.lastSeen().After(h.halfway) })
	}
	together := max(splitTime, (rarer+1)*h.config.Interval) + 2*h.config.Interval // answers may have got lost before
	return h.witnesses.cutOff(h.state.Since.Add(-together), h.halfway)
}

// setMissed sets the number of intervals in a row that were missed.
func (h *hostCheck) setMissed(n int) {
	h.silence.missed = n
	if h.config.Missed != nil {
		h.config.Missed.Store(int64(n))
	}
}
