package failover

import (
	"context"
	"fmt"
	"time"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// rivalInterval is the time between two signals while another member answers for the address.
	rivalInterval = 250 * time.Millisecond
	// confirmTimeout is how long Consul has to confirm the lock before the generations decide.
	confirmTimeout = 200 * time.Millisecond
	// lateAnswer is how long after the bind an answer of the previous server may arrive.
	lateAnswer = 25 * time.Millisecond
)

// service is what a host knows while it serves the address.
type service struct {
	since      time.Time // see Standing
	generation uint32
	said       time.Time // when it sent its last signal

	lockless bool      // it has served without the lock
	index    uint64    // of the lock when that began
	seen     uint64    // the latest index of the lock, while Consul answers
	seenAt   time.Time // since when; zero while Consul does not answer

	met         time.Time // when another member was last heard to serve too
	first, last time.Time // of its claims in a series
	rival       string
	ordered     time.Time // when this host last told it to give way
}

// meet notes that another member serves too.
func (s *service) meet(at time.Time) {
	if !s.contested() {
		s.said = time.Time{}
	}
	s.met = at
}

// claimed notes that another member answers for the address, which this host has bound at a time.
func (s *service) claimed(by station, bound time.Time) {
	if by.at.Before(bound.Add(lateAnswer)) {
		return
	}
	if by.at.Sub(s.last) > 2*interval {
		s.first = by.at
	}
	s.last, s.rival = by.at, by.name()
	s.meet(by.at)
}

func (s *service) contested() bool { return time.Since(s.met) < 2*interval }

// serve is the step of a host that has bound the address.
func (d *Deputy) serve(ctx context.Context, s Standing, failing bool) time.Duration {
	keys, _ := d.locks.State()
	fit, group, _ := d.inGroup(keys, s)
	if d.service.contested() {
		return d.contest(ctx, s)
	}
	alone := d.lacksConsul(ctx, failing || s.Keeping || !fit && d.service.said.IsZero())
	if err := d.outdated(s, alone); err != nil {
		d.address.GiveWay(ctx, err, false)
		return interval
	}
	switch wait := time.Until(d.service.said.Add(d.period())); {
	case !alone && !s.Keeping && failing:
		return interval
	case !alone && !s.Keeping:
		return idle
	case wait > 0:
		return min(wait, interval)
	}
	d.say(ctx, signal{kind: serving, unfit: !fit || group == elsewhere, value: d.service.generation})
	return interval
}

func (d *Deputy) say(ctx context.Context, s signal) {
	_ = d.send(ctx, s)
	d.service.said = time.Now()
}

// outdated returns why the keys do not allow this host to serve without the lock any more, or nil.
func (d *Deputy) outdated(s Standing, alone bool) error {
	keys, _ := d.locks.State()
	index, v := keys.Locks[d.name].Index, &d.service
	if s.Keeping && !v.lockless {
		v.index = index
	}
	v.lockless = s.Keeping
	if alone || !s.Keeping {
		v.seenAt = time.Time{}
		return nil
	}
	if v.seenAt.IsZero() || v.seen != index {
		v.seen, v.seenAt = index, time.Now()
	}
	return superseded(keys, d.name, d.locks.Node(), v.index, time.Since(v.seenAt), d.sessionTTL)
}

// contest is the step while another member answers too. A kernel whose process is dead or frozen stops by itself. If
// the answers outlast that, another program has the address there.
func (d *Deputy) contest(ctx context.Context, s Standing) time.Duration {
	v := &d.service
	if wait := time.Until(v.said.Add(rivalInterval)); wait > 0 {
		return wait
	}
	if v.last.Sub(v.first) > s.DeadMan+2*interval {
		d.address.GiveWay(ctx, fmt.Errorf("%s keeps answering for the address", v.rival), false)
		return interval
	}
	d.address.Announce() // clients may have heard the rival last
	if d.confirmed(ctx, s) {
		d.say(ctx, signal{kind: giveWay})
		v.ordered = v.said
	} else {
		d.say(ctx, signal{kind: serving, value: v.generation})
	}
	return rivalInterval
}

func (d *Deputy) confirmed(ctx context.Context, s Standing) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout+time.Duration(d.count())*timeoutPerAddress)
	defer cancel()
	return !s.Keeping && d.address.Confirm(ctx)
}

// serverHears handles a signal for a host that has bound the address.
func (d *Deputy) serverHears(ctx context.Context, s Standing, from station) {
	if from.at.Before(s.Since) {
		return
	}
	self := d.self(signal{value: d.service.generation})
	switch from.kind {
	case serving:
		crossed := time.Since(d.service.ordered) < maxAge // the other one is giving way already
		d.service.meet(from.at)
		if !outlasts(self, from) && !crossed && !d.confirmed(ctx, s) {
			d.address.GiveWay(ctx, fmt.Errorf("%s serves the address too, and stays", from.name()), false)
		}
	case giveWay:
		if !d.confirmed(ctx, s) {
			d.address.GiveWay(ctx, fmt.Errorf("%s has the lock", from.name()), false)
		}
	case holding:
		if s.Keeping && time.Since(d.service.said) > answerTime {
			d.service.said = time.Time{}
		}
	case veto:
		if s.Keeping && from.value == tail(self.mac) && time.Since(s.Since) < maxAge {
			d.standby.vetoed = true
			d.address.GiveWay(ctx, fmt.Errorf("%s knows that this host may not have the address", from.name()), false)
		}
	case offer:
		d.onOffer(ctx, s, from)
	}
}

// onOffer gives way to a fit member, if this host is not fit, or that member has the rest of the group.
func (d *Deputy) onOffer(ctx context.Context, s Standing, from station) {
	keys, _ := d.locks.State()
	fit, group, node := d.inGroup(keys, s)
	switch {
	case forbidden(keys, d.name, from.node) != nil:
	case !fit:
		d.address.GiveWay(ctx, fmt.Errorf("left to %s: %w", from.name(), leasestate.ErrUnfit), true)
	case group == elsewhere && node == from.node:
		d.address.GiveWay(ctx, fmt.Errorf("left to %s: %w", from.name(), leasestate.ErrApart), true)
	}
}
