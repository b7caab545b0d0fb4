package vip

import (
	"context"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

// missTimeout is how long a takeover waits for the host check's next miss before it starts a proof. A process that is short
// of CPU may find each miss expired.
const missTimeout = 300 * time.Millisecond

// cappedMissTimeout replaces missTimeout under max_arp_rate, where the frames of a miss wait behind the announcements
// of the victim's addresses.
const cappedMissTimeout = 6 * time.Second

// proofCost is for a dead host with hundreds of addresses, and extends the timeout for each takeover that waits already. If all
// started their proofs at once, all timers would be late, and the misses would expire unused.
const proofCost = 4 * time.Millisecond

// proveByMiss reports whether a steal needs no proof, because neither the victim nor any of the earlier keepers has sent a frame
// since the victim fell silent. It then sets t.silence.
func (t *takeover) proveByMiss(ctx context.Context, keepers []announcer.Host) bool {
	if !t.succession.victim.sure || t.proofs > 0 {
		return false
	}
	t.vip.waiting.begin(waitMiss)
	s := t.succession.victim.silence()
	s.hosts = append(s.hosts, keepers...)
	if t.anyAnswers(ctx, keepers) || !t.awaitMiss(ctx, s) {
		return false
	}
	t.silence = s
	return true
}

// anyAnswers asks keepers for a sign of life, and reports whether one answers promptly or cannot be asked. Otherwise it leaves them
// at least as long as a proof would, so that a late answer breaks the silence before the bind. As in a proof, a keeper's pause
// counts from the first request, because the cap spreads the requests over a second.
func (t *takeover) anyAnswers(ctx context.Context, keepers []announcer.Host) bool {
	var pauseEnd time.Time
	for _, h := range keepers {
		pauseEnd = time.Now().Add(ToleratedPause(t.vip.Config()))
		if t.hostAnswers(ctx, h) {
			return true
		}
	}
	if len(keepers) > 0 {
		clock.Sleep(ctx, max(time.Until(pauseEnd), 0)+announcer.UnmeasuredSilence)
	}
	return false
}

// hostAnswers reports whether a host answers for its own address, or cannot be asked. The takeovers that ask at the same time share
// the frames, so a hundred addresses wait no longer for the cap than one.
func (t *takeover) hostAnswers(ctx context.Context, h announcer.Host) bool {
	l, source := t.vip.Link(), t.vip.segment.source()
	if !source.IsValid() {
		return true
	}
	// Ask for the virtual IP too, because the host's own address may have changed. Under the cap this only pings, and an answer
	// breaks the silence.
	l.Wire.Of(source).Unanswered(ctx, source, announcer.Host{Addr: t.vip.Config().Addr(), MACs: h.MACs})
	ask := func() (any, error) { return l.Wire.Of(source).Answers(ctx, source, h) || ctx.Err() != nil, nil }
	select {
	case r := <-t.vip.env.askingHosts.DoChan(fmt.Sprint(l.Index, source, h), ask):
		return r.Val == true
	case <-ctx.Done():
		return true
	}
}

// awaitMiss reports whether a silence still lasts. It waits for the next miss if the latest one is old, because
// Consul or this process was slow. That is cheaper than a proof: one miss counts for all addresses of the host.
func (t *takeover) awaitMiss(ctx context.Context, s silence) bool {
	timeout := missTimeout
	if t.vip.env.MaxARPRate > 0 {
		timeout = cappedMissTimeout
	}
	ahead := t.vip.env.awaitingMiss.Add(1) - 1
	defer t.vip.env.awaitingMiss.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Duration(ahead)*proofCost)
	defer cancel()
	for ctx.Err() == nil && !s.heard(t.vip.Link().Wire) {
		_, missed := s.verdict.Silent.Get()
		if !s.broken(t.vip.Link().Wire) {
			return true
		}
		s.verdict.RequestMiss()
		select {
		case <-missed:
		case <-ctx.Done():
		}
	}
	return false
}
