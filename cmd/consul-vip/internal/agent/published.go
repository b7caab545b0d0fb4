package agent

import (
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/internal/printable"
)

// published is the part of a VIP that any goroutine may read. The VIP's own goroutine writes it.
type published struct {
	last   atomic.Pointer[status.Transition]
	tenure atomic.Pointer[tenure] // nil unless the lock is held
	active atomic.Pointer[active] // nil until the address is bound in this tenure

	transitions                       [status.Reasons]atomic.Uint64
	announcements, conflicts, rebinds atomic.Uint64
}

// serve publishes a tenure until the caller calls end.
func (p *published) serve(t *tenure) (end func()) {
	p.tenure.Store(t)
	return func() {
		p.active.Store(nil)
		p.tenure.Store(nil)
	}
}

// status describes the address on this host. Any goroutine may call it.
func (v *vip) status() status.Address {
	cfg, p := v.cfg(), &v.published
	s := status.Address{
		VIP: cfg.Addr().String(), Interface: v.link.Name, Require: cfg.Require, Failing: printable.Error(v.failingNow()), Serving: v.serving(),
		Announcements: p.announcements.Load(), Conflicts: p.conflicts.Load(), Rebinds: p.rebinds.Load(),
	}
	for reason := range s.Transitions {
		s.Transitions[reason] = p.transitions[reason].Load()
	}
	if last := p.last.Load(); last != nil {
		s.State, s.Since, s.Reason = last.To, &last.Time, last.Reason
	}
	if t := p.tenure.Load(); t != nil {
		s.HoldLeft = status.Left(t.Remaining())
	}
	if a := p.active.Load(); a != nil && a.inKernel() {
		s.LifetimeLeft = status.Left(time.Duration(a.until.Load()) - a.Now())
	}
	if left := v.fitness.backOffLeft(); left > 0 {
		s.BackoffLeft = status.Left(left)
	}
	v.addFitness(&s)
	return s
}

// addFitness adds whether this host can serve the address. It reads what the lock is told, so that the
// status agrees with the member key.
func (v *vip) addFitness(s *status.Address) {
	why := v.ineligible()
	ineligible, unfit := v.unfit()
	if why == nil && ineligible {
		why = unfit
	}
	s.Eligible, s.Ineligible = why == nil, printable.Error(why)
	switch _, unknown := v.fitness.required(); {
	case unfit != nil:
		s.Fitness, s.Unfit = status.NotFit, unfit.Error()
	case len(s.Require) == 0:
	case unknown != nil:
		s.Fitness = status.FitnessUnknown
	default:
		s.Fitness = status.Fit
	}
}
