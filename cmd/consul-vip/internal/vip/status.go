package vip

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/internal/printable"
)

// published is the part of a VIP that any goroutine may read. The VIP's own goroutine writes it.
type published struct {
	last   atomic.Pointer[status.Transition]
	tenure atomic.Pointer[tenure] // nil unless the lock is held
	active atomic.Pointer[active] // nil until the address is bound in this tenure
	keeper atomic.Pointer[keeper] // nil unless the address is kept

	mayKeep atomic.Bool // the address counts in Env.keepers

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

// Status describes the address on this host. Any goroutine may call it.
func (v *VIP) Status() status.Address {
	cfg, p := v.Config(), &v.published
	s := status.Address{
		VIP: cfg.Addr().String(), Group: cfg.Group, Service: cfg.Service, Pool: cfg.Pool,
		Interface: v.link.Name, Require: cfg.Require, Failing: printable.Error(v.failingNow()), Serving: v.Serving(),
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
	if k := p.keeper.Load(); k != nil && k.inKernel() {
		s.Keeping, s.LifetimeLeft = true, status.Left(time.Duration(k.until.Load())-k.ended.Now())
	}
	if left := v.fitness.backOffLeft(); left > 0 {
		s.BackoffLeft = status.Left(left)
	}
	if w := v.waiting.shown.Load(); w != nil {
		s.Waiting, s.WaitingSince = string(w.reason), &w.since
	}
	v.addFitness(&s)
	return s
}

// addFitness adds whether this host can serve the address. It has the same sources as [VIP.lock], so that the
// status agrees with the member key.
func (v *VIP) addFitness(s *status.Address) {
	why := v.whyIneligible()
	_, unfit := v.unfit()
	s.Eligible, s.Ineligible = why == nil, printable.Error(why)
	switch _, unknown := v.fitness.required(); {
	case unfit != nil:
		s.Fitness, s.Unfit = status.NotFit, unfit.Error()
	case !v.Config().Checked():
	case unknown != nil:
		s.Fitness = status.FitnessUnknown
	default:
		s.Fitness = status.Fit
	}
}

// phases times a takeover. The goroutine of Run ends each phase but the last, which the announcer ends.
type phases struct {
	detect time.Duration // since the dead host's last answer, or 0 if the lock was free
	commit time.Duration // the write that acquired the lock, or 0 if it was transferred
	prove  time.Duration
	bind   time.Duration
	last   time.Time // the end of the latest phase

	once sync.Once
}

func newPhases(t *tenure) *phases {
	p := &phases{commit: t.commit, last: time.Now()}
	if t.victim != nil && t.victim.sure {
		p.detect = t.victim.dead.Found.Sub(t.victim.dead.Since)
	}
	return p
}

// proved ends the phase in which the previous owners are awaited.
func (p *phases) proved() { p.prove += p.lap() }

// bound ends the phase in which the address is bound.
func (p *phases) bound() { p.bind = p.lap() }

// untilBound is how long everything took until the address was bound.
func (p *phases) untilBound() time.Duration { return p.detect + p.commit + p.prove + p.bind }

// announced ends the last phase at the first announcement, and reports all phases.
func (p *phases) announced(log hclog.Logger, m *status.Metrics) {
	p.once.Do(func() {
		announce := p.lap()
		log.Info("taken over", "detect", printable.Duration(p.detect), "commit", printable.Duration(p.commit),
			"prove", printable.Duration(p.prove), "bind", printable.Duration(p.bind), "announce", printable.Duration(announce))
		if p.detect > 0 {
			m.TookOver(status.Detect, p.detect)
		}
		if p.commit > 0 {
			m.TookOver(status.Acquire, p.commit)
		}
		m.TookOver(status.Prove, p.prove)
		m.TookOver(status.Bind, p.bind)
		m.TookOver(status.Announce, announce)
	})
}

func (p *phases) lap() time.Duration {
	now := time.Now()
	took := now.Sub(p.last)
	p.last = now
	return took
}
