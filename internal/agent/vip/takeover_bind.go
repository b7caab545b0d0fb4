package vip

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/netif"
)

// longestGap is the longest time between two clock readings of a process that runs normally. A kernel
// request that takes longer counts as a pause.
const longestGap = lease.LongestGap

// concurrentBinds limits concurrent binds, so that each takes less than longestGap even in a slow kernel.
const concurrentBinds = 32

// bind binds the address while the lock is certain. It confirms the lock after the wait for the semaphore. If the
// kernel is too slow, it unbinds and retries with twice the limit.
func (t *takeover) bind(ctx context.Context) (b *binding.Address, o outcome) {
	t.vip.waiting.begin(waitKernel)
	defer t.vip.env.bindSem.acquire(ctx)()
	for limit := longestGap; b == nil && !o.done(); limit *= 2 {
		t.vip.waiting.begin(waitConfirmation)
		if binding.DeadlineTooNear(t.vip.Config().DeadMan, t.lock) {
			clock.Sleep(ctx, max(t.lock.Remaining(), binding.RefreshInterval)) // wait for a renewal, or for the end of the hold
		}
		if ctx.Err() != nil || confirmForBind(ctx, t.lock, t.vip.handover.LastProbed) != nil {
			return nil, outcome{how: holdEnded}
		}
		b, o = t.bindOnce(ctx, limit)
	}
	return b, o
}

// maxConfirmations keeps an endless stream of probes from preventing the bind.
const maxConfirmations = 3

// confirmForBind makes sure that Consul has confirmed the lock lately, and after the last probe of another host. This host may
// have lost the lock without noticing. The probe would then be the next holder's, which is about to bind too.
func confirmForBind(ctx context.Context, lock lockView, lastProbed func() time.Time) error {
	probed := lastProbed()
	for range maxConfirmations {
		if err := lock.Confirm(ctx, lock.Now()-min(time.Since(probed), longestGap)); err != nil {
			return err
		}
		last := lastProbed()
		if !last.After(probed) {
			break
		}
		probed = last
	}
	return nil
}

// bindOnce binds the address, and unbinds it again if the kernel took longer than limit. It returns neither a binding nor an
// outcome if another try may succeed.
func (t *takeover) bindOnce(ctx context.Context, limit time.Duration) (*binding.Address, outcome) {
	v, began := t.vip, t.lock.Now()
	permit := binding.LockPermit{Hold: ctx, Lock: t.lock, DeadMan: v.Config().DeadMan, MayAdd: t.noMemberBids, AddBy: began + limit}
	switch byLock, allowed := permit.AllowsBind(); {
	case !byLock: // the lock is not certain, or about to expire
		return nil, outcome{}
	case !allowed:
		return nil, outcome{how: notCleared}
	case t.silence.broken(v.Link().Wire):
		return nil, outcome{how: mayBeBack}
	}
	v.notifications.take(mayBeRemoved | mayBeForeign) // events from before the bind mean nothing
	v.waiting.begin(waitKernel)
	v.alive.Turn(activeWatchdog)
	defer v.alive.Wait()
	b := v.newBinding(t.lock.Now)
	switch r := b.Put(permit); {
	case errors.Is(r.Refused, netif.ErrForeign):
		defer v.fitness.RecheckForeign()
		return nil, boundByOther(v.fitness, r.Refused)
	case r.Refused != nil:
		return nil, kernelRefused(v.fitness, r.Refused)
	case r.Removal != binding.NotRemoved:
		v.log.Warn("unbinding the address, the kernel took too long", "took", (t.lock.Now() - began).String())
		if r.UnbindErr != nil {
			return nil, outcome{how: failed, err: cause.Failure.Wrap(r.UnbindErr), unclean: true}
		}
	case r.Added():
		return b, outcome{}
	}
	return nil, outcome{}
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

func newPhases(s *succession) *phases {
	p := &phases{commit: s.commit, last: time.Now()}
	if s.victim != nil && s.victim.sure {
		p.detect = s.victim.dead.Found.Sub(s.victim.dead.Since)
	}
	return p
}

// endProve ends the phase in which the previous owners are awaited.
func (p *phases) endProve() { p.prove += p.lap() }

// endBind ends the phase in which the address is bound.
func (p *phases) endBind() { p.bind = p.lap() }

// untilBound is how long everything took until the address was bound.
func (p *phases) untilBound() time.Duration { return p.detect + p.commit + p.prove + p.bind }

// finish ends the last phase at the first announcement, and reports all phases.
func (p *phases) finish(log hclog.Logger, m *status.Metrics) {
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
