package vip

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/internal/clock"
	"github.com/consul-vip/consul-vip/internal/printable"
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
func (t *takeover) bind(ctx context.Context) (b *binding, o outcome) {
	t.waiting.begin(waitKernel)
	defer t.bindSem.acquire(ctx)()
	for limit := longestGap; b == nil && !o.done(); limit *= 2 {
		t.waiting.begin(waitConfirmation)
		if left := kernelLifetime(t.Config(), t); left < time.Second {
			clock.Sleep(ctx, max(t.Remaining(), refreshInterval)) // the deadline moves, or ends the hold
		}
		if ctx.Err() != nil || t.confirmForBind(ctx) != nil {
			return nil, outcome{how: holdEnded}
		}
		b, o = t.bindOnce(ctx, limit)
	}
	return b, o
}

// maxConfirmations limits how often probes that keep arriving delay a bind. A rival's probes need only the first.
const maxConfirmations = 3

// confirmForBind confirms the lock unless that has happened lately, and after the last probe of another host. If
// the lock was lost unseen, its next holder probes this host before it binds, and would find the address free.
func (t *takeover) confirmForBind(ctx context.Context) error {
	probed := t.handover.LastProbed()
	for range maxConfirmations {
		if err := t.Confirm(ctx, t.Now()-min(time.Since(probed), longestGap)); err != nil {
			return err
		}
		last := t.handover.LastProbed()
		if !last.After(probed) {
			break
		}
		probed = last
	}
	return nil
}

// bindOnce checks the clock and the lock before and after it binds the address. It returns no binding if
// it was too late, or if a host that counted as dead may be back.
func (t *takeover) bindOnce(ctx context.Context, limit time.Duration) (*binding, outcome) {
	began, lifetime := t.Now(), kernelLifetime(t.Config(), t)
	if !t.Certain() || lifetime < time.Second || ctx.Err() != nil {
		return nil, outcome{}
	}
	if !t.cleared() {
		return nil, outcome{how: notCleared}
	}
	if t.victim != nil && t.victim.sure && !t.victim.stillDead(t.link.Wire) {
		return nil, outcome{how: mayBeBack}
	}
	t.news.take(mayBeRemoved | mayBeForeign) // events from before the bind mean nothing
	t.waiting.begin(waitKernel)
	t.alive.Turn(activeWatchdog)
	defer t.alive.Wait()
	address, err := t.kernel.Bind(t.link.Index, t.Config().Prefix, lifetime)
	took := t.Now() - began
	switch {
	case errors.Is(err, netif.ErrForeign):
		o := t.fitness.boundByOther(err)
		t.fitness.recheckForeign()
		return nil, o
	case err != nil:
		return nil, t.fitness.refused(err)
	case took <= limit && t.Certain() && t.Remaining() > 0 && ctx.Err() == nil && t.cleared():
		b := &binding{now: t.Now, address: address}
		b.setExpiry(began + lifetime)
		return b, outcome{}
	}
	t.log.Warn("unbinding the address, the kernel took too long", "took", took.String())
	if err := address.Unbind(); err != nil {
		return nil, outcome{how: failed, err: cause.Failure.Wrap(err), unclean: true}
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
