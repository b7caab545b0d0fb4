package announcer

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/internal/latest"
)

const (
	// maxSuspects bounds what forged answers cost. While more stations answer, nothing is proved.
	maxSuspects = 64

	// maxSilence is how long the silence of one suspect counts while others still have the address.
	maxSilence = time.Second

	// maxProxiedSilence replaces it if the last answer may be a switch's. The broadcasts that renew a silence would draw
	// another such answer, so an owner whose rounds take over maxSilence would start again for ever.
	maxProxiedSilence = 3 * maxSilence

	// maxProxyLag is short enough for a doubted suspect to be cleared within maxSilence.
	maxProxyLag = maxSilence / 4

	// After maxOutdated times that a silence was too old, maxProxiedSilence applies too. The suspects then outdate each other,
	// because the witness is slow, or its answers count for requests that were lost.
	maxOutdated = 2
)

// A proof is one call of Prove. It probes each suspect in rounds, until all of them are cleared.
type proof struct {
	*prover
	config   ProofConfig
	began    time.Time
	deadline time.Time     // from then on an answer is an InUseError
	farthest time.Duration // the longest round trip on the segment
	added    latest.Wake   // set by the reader after it has added a suspect
	done     chan struct{} // closed when all are cleared

	mu          sync.Mutex // guards all following fields
	suspects    []*suspect
	broadcastAt time.Time // the last one
	answeredAt  time.Time // the last answer of a suspect
	proxied     bool      // that answer may be a switch's, to the last broadcast
	inUse       bool      // a suspect has answered, and no switch can have done so in its name
	outdated    int       // how often reopen has found a silence too old
	result      Proof
	proved      bool
}

// run starts one goroutine for each suspect and joins them.
func (p *proof) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for started := 0; ; {
		p.mu.Lock()
		fresh := slices.Clone(p.suspects[started:])
		p.mu.Unlock()
		started += len(fresh)
		for _, s := range fresh {
			g.Go(func() error { return p.follow(ctx, s) })
		}
		select {
		case <-p.added:
		case <-p.done:
			return g.Wait()
		case <-ctx.Done():
			return g.Wait()
		}
	}
}

// reportWait reports and returns the longest wait of all suspects. p.mu is locked, or nothing else has p yet.
func (p *proof) reportWait() ProofWait {
	wait := WaitsForRounds
	if p.sender.budget.Limited() {
		wait = WaitsForBudget
	}
	for _, s := range p.suspects {
		wait = max(wait, s.wait)
	}
	if p.config.Waiting != nil {
		p.config.Waiting(wait)
	}
	return wait
}

// suspected reports whether a MAC belongs to a suspect. One that was cleared may be a witness for the others, unless it is
// an owner that was silent. Other stations are not asked for their own addresses, so their silence is no sign of death.
func (p *proof) suspected(mac net.HardwareAddr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.suspects, func(s *suspect) bool {
		return s.host.Has(mac) && !(s.cleared && (s.clearedBy == ProvedByAnswer || s.kind != owner))
	})
}

// strangerAnswers reports whether a station that is no known owner had the address in its last round.
func (p *proof) strangerAnswers() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.suspects, func(s *suspect) bool { return !s.host.Addr.IsValid() && s.wait == WaitsForRelease })
}

// recordClaim records a claim of the address. The reader calls it.
func (p *proof) recordClaim(c Claim) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.proved {
		return
	}
	known := false
	for _, s := range p.suspects {
		if s.host.Has(c.MAC) {
			known = true
			if p.broadcasting(c.Received.Add(-p.proxyLag(s))) && s.doubt(c) {
				continue
			}
			p.answered(s, c.MAC)
			p.proxied = c.Indirect && p.broadcasting(c.Received.Add(-cmp.Or(s.patience, UnmeasuredSilence)))
			p.inUse = p.inUse || !p.broadcasting(c.Received)
		}
	}
	switch {
	case known:
	case len(p.suspects) >= maxSuspects:
		p.answered(p.suspects[0], c.MAC)
	default:
		p.suspects = append(p.suspects, newSuspect(unconfirmed, Host{MACs: []net.HardwareAddr{c.MAC}}))
		p.added.Set()
	}
}

// answered counts an answer of s. p.mu is locked.
func (p *proof) answered(s *suspect, mac net.HardwareAddr) {
	s.answers++
	p.answeredAt = time.Now()
	s.mac, s.cleared = mac, false
	if s.kind == unconfirmed {
		s.kind = s.confirmed
	}
	s.news.Set()
}

// broadcasting reports whether a frame received at this time may answer a broadcast.
// p.mu is locked.
func (p *proof) broadcasting(at time.Time) bool {
	return !p.broadcastAt.IsZero() && at.Sub(p.broadcastAt) < answerWindow
}

// proxyLag returns how late a switch's answer in the name of s is still doubted. That costs time, so it is 0 unless one
// answer of s would end the proof. p.mu is locked.
func (p *proof) proxyLag(s *suspect) time.Duration {
	if s.kind == stranger || s.kind == unconfirmed && (s.confirmed == stranger || !time.Now().Before(p.deadline)) {
		return min(p.farthest, maxProxyLag)
	}
	return 0
}

// clear records that s does not have the address, unless it has answered meanwhile.
// The last suspect that is cleared ends Prove.
func (p *proof) clear(s *suspect, by ProofBy) (ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.answers != s.seen {
		return false
	}
	s.cleared, s.clearedBy, s.clearedIn, s.clearedAt = true, by, s.rounds, s.round
	if slices.ContainsFunc(p.suspects, func(s *suspect) bool { return !s.cleared }) || p.reopen() {
		return true
	}
	p.result, p.proved = proofOf(p.suspects), true
	p.result.Answered = p.inUse
	close(p.done)
	return true
}

// reopen resumes the probes of those cleared suspects whose silence no longer counts, because they have answered a
// broadcast since, or because it is too old. No further broadcast follows, so this ends. It reports whether there are
// any. p.mu is locked.
func (p *proof) reopen() (reopened bool) {
	oldest := time.Now().Add(-maxSilence)
	switch {
	case p.sender.budget.Limited(): // rounds are so slow that two silent suspects would outdate each other for ever
		oldest = p.answeredAt.Add(-maxSilence)
	case p.proxied, p.outdated >= maxOutdated:
		oldest = time.Now().Add(-maxProxiedSilence)
	}
	tooOld := func(s *suspect) bool { return s.clearedBy != ProvedByAnswer && s.clearedAt.Before(oldest) }
	if slices.ContainsFunc(p.suspects, tooOld) {
		p.outdated++
	}
	for _, s := range p.suspects {
		if s.doubted || tooOld(s) {
			s.doubted, s.cleared, reopened = false, false, true
			s.news.Set()
		}
	}
	return reopened
}

// proofOf returns the proof that suspects give together. Only the owners among them
// decide its kind.
func proofOf(suspects []*suspect) Proof {
	result := Proof{By: ProvedBySilence}
	var answering answerSpan
	weakest, owners := ProvedByAnswer, false
	for _, s := range suspects {
		result.Rounds = max(result.Rounds, s.clearedIn)
		if s.clearedAt.After(result.Since) {
			result.Since = s.clearedAt
		}
		if s.answering.last.After(answering.last) {
			answering = s.answering
		}
		if s.kind == owner {
			weakest, owners = max(weakest, s.clearedBy), true
		}
	}
	result.LastAnswer = answering.end()
	if owners {
		result.By = weakest
	}
	return result
}

// anyUnconfirmed reports whether an unconfirmed suspect is still being probed. p.mu is locked.
func (p *proof) anyUnconfirmed() bool {
	return slices.ContainsFunc(p.suspects, func(s *suspect) bool { return s.kind == unconfirmed && !s.cleared })
}
