package failover

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// ownerState is what a host knows while it serves the address.
type ownerState struct {
	since       time.Time // see Standing
	generation  uint32
	signalledAt time.Time
	signalledAs net.HardwareAddr

	lockless    bool      // it served without the lock at the last step
	firstIndex  uint64    // of the lock when that began
	lastIndex   uint64    // of the lock, as Consul shows it now
	lastIndexAt time.Time // since when; zero while Consul does not answer

	contest contestState
}

// stepOwner is the step of a host that has bound the address.
func (d *Deputy) stepOwner(ctx context.Context, s Standing, failing bool) time.Duration {
	if s.InDoubt { // a signal could make its successor yield too
		return interval
	}
	if d.owner.contest.goesOn() {
		return d.stepContest(ctx, s)
	}
	d.endContest()
	own := d.serving(s)
	if !slices.Equal(d.owner.signalledAs, d.self(own).mac) {
		d.owner.signalledAt = time.Time{} // the standbys check a MAC that no longer answers
	}
	if silent := time.Since(d.owner.signalledAt); failing && silent >= d.cluster.period() {
		if silent >= 2*d.cluster.period() { // no member remembers an earlier signal, and this one may get lost
			d.sendAsOwner(ctx, own)
		}
		d.sendAsOwner(ctx, own) // before it asks Consul: its session may have ended, and another member may have the lock
	}
	silent := d.cluster.leaderSilent() // before the next question: the keys count, however slowly they come
	noConsul := d.cluster.lacksConsul(failing || s.Keeping || own.unfit && d.owner.signalledAt.IsZero())
	if err := d.checkLock(s, silent); err != nil {
		d.address.GiveWay(ctx, err, false)
		return interval
	}
	if s.Keeping && !silent {
		d.freeStoppedHolder(ctx)
	}
	switch wait := time.Until(d.owner.signalledAt.Add(d.cluster.period())); {
	case !noConsul && !s.Keeping && failing:
		return interval
	case !noConsul && !s.Keeping:
		return idle
	case wait > 0:
		return min(wait, interval)
	}
	d.sendAsOwner(ctx, d.serving(s))
	return interval
}

// serving returns the signal by which this host says that it serves.
func (d *Deputy) serving(s Standing) signal {
	keys, _ := d.cluster.locks.State()
	fit, group, _ := d.inGroup(keys, s)
	return signal{kind: kindServing, unfit: !fit || group == groupElsewhere, value: d.owner.generation}
}

func (d *Deputy) sendAsOwner(ctx context.Context, s signal) {
	_ = d.messenger.send(ctx, s)
	d.owner.signalledAt, d.owner.signalledAs = time.Now(), d.self(s).mac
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

// onOwnerSignal handles a signal for a host that has bound the address.
func (d *Deputy) onOwnerSignal(ctx context.Context, s Standing, from station) {
	if from.at.Before(s.Since) {
		return
	}
	switch from.said.kind {
	case kindServing, kindGiveWay:
		d.onRivalSignal(ctx, s, from)
	case kindStopped:
		if from.node != "" && from.at.Sub(s.Since) > maxAge { // else it is the previous owner
			d.noteRival(from)
		}
	case kindHolding:
		if time.Since(d.owner.signalledAt) > answerTime {
			d.owner.signalledAt = time.Time{}
		}
	case kindVeto, kindBan:
		if s.Keeping && d.mustObey(s, from.said) {
			d.standby.vetoed = true
			d.address.GiveWay(ctx, cause.Requested.Errorf("%s knows that this host may not have the address", from.name()), false)
		}
	case kindOffer:
		d.onOffer(ctx, s, from)
	}
}

// mustObey reports whether a veto is a late answer to this host's bid, or a ban comes from a member that knows better.
func (d *Deputy) mustObey(s Standing, said signal) bool {
	if said.kind == kindVeto {
		return said.value == macSuffix(d.self(said).mac) && time.Since(s.Since) < maxAge
	}
	keys, _ := d.cluster.locks.State()
	return newer(said.value, uint32(keys.Index)) && d.cluster.lacksConsul(true)
}

// onOffer gives way to a fit member, if this host is not fit, or that member has the rest of the group. A holder that
// Consul answers, even late, transfers the lock instead.
func (d *Deputy) onOffer(ctx context.Context, s Standing, from station) {
	keys, _ := d.cluster.locks.State()
	fit, _, groupNode := d.inGroup(keys, s)
	reason := leasestate.ErrUnfit
	if fit {
		reason = leasestate.ErrApart
	}
	leaves := !fit || (groupNode != "" && groupNode == from.node)
	if leaves && !vetoes(keys, d.name, from) && (s.Keeping || d.cluster.lacksConsul(true) && d.cluster.leaderSilent()) {
		d.address.GiveWay(ctx, fmt.Errorf("left to %s: %w", from.name(), reason), true)
	}
}
