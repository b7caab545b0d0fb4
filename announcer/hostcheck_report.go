package announcer

import (
	"context"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/heartbeat"
)

// hear checks whether the host has sent a frame since the last call. Any frame shows that it lives: it may have no address
// of its own at the moment, or not answer for it.
func (h *hostCheck) hear(iv *interval) {
	wires := append(make([]*Wire, 0, 4), h.wire, h.fallback.Wire) // with room for both families, it stays on the stack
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
	wasDead := h.judge.State().Dead()
	if !h.judge.Heard(last) {
		return
	}
	iv.heard, h.silence = true, hostSilence{}
	if h.config.Missed != nil {
		h.config.Missed.Store(0)
	}
	if wasDead {
		h.tellState()
	}
}

// reportWitnesses tells the judge of the witnesses' answers, and then whether the host has answered too. The witness was
// asked after the host, so a full send queue or a late process delays both alike and causes no miss.
func (h *hostCheck) reportWitnesses(ctx context.Context, iv *interval) {
	due, ok := h.judge.Witnessed(h.witnesses.lastReply().at, h.witnesses.lastSeen())
	if !ok {
		return
	}
	h.awaitAnswer(ctx, iv, due)
	if h.backlogged() { // usually the reader is only busy with one frame
		h.awaitAnswer(ctx, iv, time.Now().Add(iv.length/8))
	}
	r := heartbeat.Reading{Backlog: h.backlogged(), At: time.Now(), Answered: h.neighbor.lastSeen(), RoundTrip: h.neighbor.roundTrip(), Members: h.members()}
	h.hear(iv) // last, so that the judge knows of each frame from before the reading
	if ctx.Err() != nil {
		return
	}
	before, length := h.judge.State(), h.length() // a relaxed interval keeps its length if the host dies in it
	if confirmed, missed := h.judge.Read(r); missed {
		iv.missed = true
		h.tellMiss(confirmed.Add(missLasts*length), before)
	}
}

// backlogged reports whether an answer of the host may wait unread.
func (h *hostCheck) backlogged() bool {
	return !h.wire.receiver.idle() || !h.fallback.Wire.receiver.idle()
}

// members returns what is known of the other members. Under a budget, those that drop pings are not asked regularly.
func (h *hostCheck) members() (m heartbeat.Members) {
	all := h.witnesses.members()
	if h.wire.sender.budget.Limited() {
		all = h.witnesses.presentMembers()
		m.Presumed = len(all) > 0
	}
	for _, n := range all {
		m.Answered = later(m.Answered, n.lastSeen())
	}
	return m
}

// tellMiss tells the caller of a miss, on which it may rely until the given time.
func (h *hostCheck) tellMiss(until time.Time, before heartbeat.State) {
	c, s := h.config, h.judge.State()
	if c.Missed != nil {
		c.Missed.Store(int64(s.Missed))
	}
	if c.Halfway != nil && s.Missed == s.Half() {
		c.Halfway()
	}
	if c.AllMissed != nil {
		c.AllMissed.Add(1)
	}
	if c.Silent != nil && s.Dead() {
		c.Silent(until)
	}
	if s.Withheld && !before.Withheld {
		h.wire.log.Warn("not taking over yet, because all other members fell silent at once", "host", c.Host.Addr.String())
	}
	if s.Dead() && !before.Dead() {
		h.tellState()
	}
}

func (h *hostCheck) tellState() {
	s := h.judge.State()
	h.changed(HostState{Heard: s.Heard, Dead: s.Dead(), Since: s.Since})
}
