package failover

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

const (
	// rivalInterval is the time between two signals while another member answers for the address.
	rivalInterval = 250 * time.Millisecond
	// confirmTimeout is how long Consul has to confirm the lock before the generations decide.
	confirmTimeout = 200 * time.Millisecond
	// lateAnswer is how long after the bind an answer of the previous owner may arrive.
	lateAnswer = 25 * time.Millisecond
)

// contestState is what an owner knows of a rival: another member that serves the address too.
type contestState struct {
	rival                 station   // with its latest signal, if it has sent any
	firstClaim, lastClaim time.Time // of the rival's current series of claims
	giveWaySentAt         time.Time
}

func (c *contestState) goesOn() bool { return time.Since(c.rival.at) < 2*interval }

// LookForRival makes an owner poll the address, so that a rival's answer begins a contest. It never blocks.
func (d *Deputy) LookForRival() { d.pollDue.Set() }

// noteRival records a sign of a rival. The first one makes the next signal due at once.
func (d *Deputy) noteRival(rival station) {
	if !d.owner.contest.goesOn() {
		d.owner.signalledAt = time.Time{}
	}
	d.owner.contest.rival = rival
}

// onRivalClaim records that another member answers for the address.
func (d *Deputy) onRivalClaim(by station) {
	c := &d.owner.contest
	if by.at.Before(d.owner.since.Add(lateAnswer)) {
		return
	}
	if by.at.Sub(c.lastClaim) > 2*interval {
		c.firstClaim = by.at
	}
	c.lastClaim, by.said = by.at, c.rival.said
	d.noteRival(by)
}

// onRivalSignal unbinds the address if the sender is the one to stay.
func (d *Deputy) onRivalSignal(ctx context.Context, s Standing, from station) {
	d.noteRival(from)
	c := d.contest(s)
	crossed := from.said.kind == kindServing && time.Since(d.owner.contest.giveWaySentAt) < maxAge // it was not told yet
	if !crossed && !d.verdictAtLeast(ctx, s, c, stays) {
		d.address.GiveWay(ctx, c.reason(), false)
	}
}

// stepContest is the step while a rival answers. If the rival's process is dead or frozen, its kernel drops the address
// after dead_man. Answers beyond that mean that another program has bound the address there.
func (d *Deputy) stepContest(ctx context.Context, s Standing) time.Duration {
	state := &d.owner.contest
	if wait := time.Until(d.owner.signalledAt.Add(rivalInterval)); wait > 0 {
		return wait
	}
	if state.lastClaim.Sub(state.firstClaim) > s.DeadMan+2*interval {
		d.address.GiveWay(ctx, cause.Conflict.Errorf("%s keeps answering for the address", state.rival.name()), false)
		return interval
	}
	c := d.contest(s)
	own := c.self.said
	if d.verdictAtLeast(ctx, s, c, commands) {
		own.kind, state.giveWaySentAt = kindGiveWay, time.Now()
	}
	// Clients may have heard the rival last. A holder that may have lost its lock lets the rival answer a signal first.
	if s.Keeping || own.kind == kindGiveWay || !d.owner.signalledAt.IsZero() {
		d.address.Announce()
	}
	d.sendAsOwner(ctx, own)
	return rivalInterval
}

// endContest forgets a rival that has fallen silent. If its process was running, so were its hooks.
func (d *Deputy) endContest() {
	rival := d.owner.contest.rival
	if rival.node != "" && rival.said != (signal{}) {
		d.address.Stayed(rival.node)
	}
	d.owner.contest = contestState{}
}

// contest returns what this host knows without asking Consul.
func (d *Deputy) contest(s Standing) contest {
	keys, _ := d.cluster.locks.State()
	rival := d.owner.contest.rival
	_, member := keys.Members[rival.node]
	return contest{
		self: d.self(d.serving(s)), rival: rival,
		forbidden: forbidden(keys, d.name, rival.node) != nil, keptConsul: !s.Keeping && !member,
	}
}

// verdictAtLeast reports whether the verdict is least or stronger. It asks Consul only if that could change the result.
func (d *Deputy) verdictAtLeast(ctx context.Context, s Standing, c contest, least verdict) bool {
	if c.verdict() >= least {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout+time.Duration(d.cluster.count())*timeoutPerAddress)
	defer cancel()
	c.confirmed = true
	return c.verdict() >= least && !s.Keeping && d.address.Confirm(ctx)
}
