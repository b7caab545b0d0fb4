package scene

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

// harmfulSilence is how long Consul must stall to end a healthy instance's session.
const harmfulSilence = CheckTTL

// StartAllOrRetry is [Scene.StartAll] for a test under [Tries]. The lab itself asks Consul meanwhile. If Consul stalls, as on
// an overloaded machine, that counts as a stall of the machine: the test is skipped and repeated.
func (s *Scene) StartAllOrRetry(c Config) []*lab.Process {
	s.T.Helper()
	ctx, cancel := context.WithCancel(s.T.Context())
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	silences := silenceMeter{answered: time.Now()}
	asking.Go(func() { silences.run(ctx, s.consulAnswers) })
	s.excuse = func() {
		if silent := silences.longest(); silent >= harmfulSilence {
			s.ConsulReady() // or the next try would meet the same stall
			tryAgain(s.T, fmt.Sprintf("expected Consul to answer during the set-up, saw it stall for %v", silent.Round(time.Millisecond)))
		}
	}
	defer func() { s.excuse = nil }()
	procs := s.StartAll(c)
	s.excuse()
	return procs
}

// consulAnswers reports whether the leader answers through each host's Consul agent.
func (s *Scene) consulAnswers(ctx context.Context) bool {
	for _, a := range s.Cluster.Agents {
		if err := a.Alive(ctx); err != nil {
			return false
		}
	}
	return true
}

// A silenceMeter measures the longest time without an answer. It is safe for concurrent use.
type silenceMeter struct {
	mu       sync.Mutex // guards all following fields
	answered time.Time
	ended    time.Duration // the longest silence that is over
}

// run asks again and again, until ctx ends.
func (m *silenceMeter) run(ctx context.Context, answers func(context.Context) bool) {
	for clock.Sleep(ctx, harmfulSilence/10) {
		if answers(ctx) {
			m.mu.Lock()
			m.answered, m.ended = time.Now(), max(m.ended, time.Since(m.answered))
			m.mu.Unlock()
		}
	}
}

func (m *silenceMeter) longest() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.ended, time.Since(m.answered))
}
