package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/internal/cause"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// rivalInterval is the time between two signals while another member answers for the address.
	rivalInterval = 250 * time.Millisecond
	// confirmTimeout is how long Consul has to confirm the lock before the generations decide.
	confirmTimeout = 200 * time.Millisecond
	// lateAnswer is how long after the bind an answer of the previous owner may arrive.
	lateAnswer = 25 * time.Millisecond
)

// ownerState is what a host knows while it serves the address.
type ownerState struct {
	since       time.Time // see Standing
	generation  uint32
	signalledAt time.Time

	lockless    bool      // it served without the lock at the last step
	firstIndex  uint64    // of the lock when that began
	lastIndex   uint64    // of the lock, as Consul shows it now
	lastIndexAt time.Time // since when; zero while Consul does not answer

	// A rival is another member that serves the address too.
	rival                 string
	rivalSeenAt           time.Time
	firstClaim, lastClaim time.Time // of the rival's current series of claims
	giveWaySentAt         time.Time
}

// noteRival records a sign of a rival. The first one makes the next signal due at once.
func (s *ownerState) noteRival(at time.Time) {
	if !s.hasRival() {
		s.signalledAt = time.Time{}
	}
	s.rivalSeenAt = at
}

// noteClaim records that another member answers for the address.
func (s *ownerState) noteClaim(by station) {
	if by.at.Before(s.since.Add(lateAnswer)) {
		return
	}
	if by.at.Sub(s.lastClaim) > 2*interval {
		s.firstClaim = by.at
	}
	s.lastClaim, s.rival = by.at, by.name()
	s.noteRival(by.at)
}

func (s *ownerState) hasRival() bool { return time.Since(s.rivalSeenAt) < 2*interval }

// stepOwner is the step of a host that has bound the address.
func (d *Deputy) stepOwner(ctx context.Context, s Standing, failing bool) time.Duration {
	keys, _ := d.cluster.locks.State()
	fit, group, _ := d.inGroup(keys, s)
	if d.owner.hasRival() {
		return d.stepContest(ctx, s)
	}
	noConsul := d.lacksConsul(ctx, failing || s.Keeping || !fit && d.owner.signalledAt.IsZero())
	if err := d.checkLock(s, noConsul); err != nil {
		d.address.GiveWay(ctx, err, false)
		return interval
	}
	switch wait := time.Until(d.owner.signalledAt.Add(d.cluster.period())); {
	case !noConsul && !s.Keeping && failing:
		return interval
	case !noConsul && !s.Keeping:
		return idle
	case wait > 0:
		return min(wait, interval)
	}
	d.sendAsOwner(ctx, signal{kind: kindServing, unfit: !fit || group == groupElsewhere, value: d.owner.generation})
	return interval
}

func (d *Deputy) sendAsOwner(ctx context.Context, s signal) {
	_ = d.messenger.send(ctx, s)
	d.owner.signalledAt = time.Now()
}

// checkLock returns why the keys do not allow this host to serve without the lock any more, or nil.
func (d *Deputy) checkLock(s Standing, noConsul bool) error {
	keys, _ := d.cluster.locks.State()
	index, v := keys.Locks[d.name].Index, &d.owner
	if s.Keeping && !v.lockless {
		v.firstIndex = index
	}
	v.lockless = s.Keeping
	if noConsul || !s.Keeping {
		v.lastIndexAt = time.Time{}
		return nil
	}
	if v.lastIndexAt.IsZero() || v.lastIndex != index {
		v.lastIndex, v.lastIndexAt = index, time.Now()
	}
	return superseded(keys, d.name, d.cluster.locks.Node(), v.firstIndex, time.Since(v.lastIndexAt), d.cluster.sessionTTL)
}

// stepContest is the step while a rival answers. If the rival's process is dead or frozen, its kernel drops the address
// after dead_man. Answers beyond that mean that another program has bound the address there.
func (d *Deputy) stepContest(ctx context.Context, s Standing) time.Duration {
	v := &d.owner
	if wait := time.Until(v.signalledAt.Add(rivalInterval)); wait > 0 {
		return wait
	}
	if v.lastClaim.Sub(v.firstClaim) > s.DeadMan+2*interval {
		d.address.GiveWay(ctx, cause.Conflict.Errorf("%s keeps answering for the address", v.rival), false)
		return interval
	}
	d.address.Announce() // clients may have heard the rival last
	if d.lockConfirmed(ctx, s) {
		d.sendAsOwner(ctx, signal{kind: kindGiveWay})
		v.giveWaySentAt = v.signalledAt
	} else {
		d.sendAsOwner(ctx, signal{kind: kindServing, value: v.generation})
	}
	return rivalInterval
}

func (d *Deputy) lockConfirmed(ctx context.Context, s Standing) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout+time.Duration(d.cluster.count())*timeoutPerAddress)
	defer cancel()
	return !s.Keeping && d.address.Confirm(ctx)
}

// onOwnerSignal handles a signal for a host that has bound the address.
func (d *Deputy) onOwnerSignal(ctx context.Context, s Standing, from station) {
	if from.at.Before(s.Since) {
		return
	}
	self := d.self(signal{value: d.owner.generation})
	switch from.said.kind {
	case kindServing:
		crossed := time.Since(d.owner.giveWaySentAt) < maxAge // the rival sent this before it was told to give way
		d.owner.noteRival(from.at)
		if !outlasts(self, from) && !crossed && !d.lockConfirmed(ctx, s) {
			d.address.GiveWay(ctx, cause.Outage.Errorf("%s serves the address too, and stays", from.name()), false)
		}
	case kindGiveWay:
		if !d.lockConfirmed(ctx, s) {
			d.address.GiveWay(ctx, cause.Outage.Errorf("%s has the lock", from.name()), false)
		}
	case kindHolding:
		if s.Keeping && time.Since(d.owner.signalledAt) > answerTime {
			d.owner.signalledAt = time.Time{}
		}
	case kindVeto:
		if s.Keeping && from.said.value == macSuffix(self.mac) && time.Since(s.Since) < maxAge {
			d.standby.vetoed = true
			d.address.GiveWay(ctx, cause.Requested.Errorf("%s knows that this host may not have the address", from.name()), false)
		}
	case kindOffer:
		d.onOffer(ctx, s, from)
	}
}

// onOffer gives way to a fit member, if this host is not fit, or that member has the rest of the group.
func (d *Deputy) onOffer(ctx context.Context, s Standing, from station) {
	keys, _ := d.cluster.locks.State()
	fit, group, node := d.inGroup(keys, s)
	switch {
	case forbidden(keys, d.name, from.node) != nil:
	case !fit:
		d.address.GiveWay(ctx, fmt.Errorf("left to %s: %w", from.name(), leasestate.ErrUnfit), true)
	case group == groupElsewhere && node == from.node:
		d.address.GiveWay(ctx, fmt.Errorf("left to %s: %w", from.name(), leasestate.ErrApart), true)
	}
}
