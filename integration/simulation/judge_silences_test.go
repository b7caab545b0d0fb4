package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// slowHostCheck makes a silence longer than any bound that has none.
var slowHostCheck = config.HostCheck{Interval: sec, Misses: 3}

// The judge allows for the silence of a dead member where the agents wait for it, and nowhere else.
func TestOnlyAnErasedRecordCostsTheSilenceOfADeadMember(t *testing.T) {
	for name, tt := range map[string]struct {
		fault  string
		after  time.Duration
		silent bool
	}{
		"unlocked":    {"lock unlocked", 0, true},
		"overwritten": {"key overwritten", 0, false}, // the owner still has the lock, and writes a record
		"deleted":     {"key deleted", 0, false},
		"forgotten":   {"lock unlocked", 13 * time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				cfg := plainConfig(1)
				cfg.VIPs[0].HostCheck = slowHostCheck
				s := newScript(t, seed, cfg, 2)
				s.nuisances, s.gone = nuisances{deadMember}, s.newHost(2, s.rand)
				s.gone.original, s.gone.config = &s.base, &s.base
				require.Empty(t, s.judged(func() {
					time.Sleep(tt.after)
					gap := s.watchGap(s.addr)
					defer s.begin(tt.fault, s.owner())()
					s.judge.mu.Lock()
					_, _, bound := s.judge.cases[s.addr].Excused()
					s.judge.mu.Unlock()
					s.judge.awaitServed()
					down := gap()
					assert.Equal(t, tt.silent, down > 3*sec, "the address is down for %s", down)
					assert.Equal(t, tt.silent, bound > 3*sec, "the bound is %s", bound)
				}))
			})
		})
	}
}

func TestANewProcessRemembersAConflictAnew(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := shippedFailover()
		cfg.VIPs[0].HostCheck, cfg.VIPs[0].OnConflict = slowHostCheck, config.ConflictContend
		s := newScript(t, seed, cfg, 2)
		s.behind(answersProbes)
		proofs := func() int { return strings.Count(s.log.String(), "no station has the address") }
		// expectHandover compares the judge with the agents.
		expectHandover := func(probes bool) {
			assert.Equal(t, probes, s.settings(s.addr, availability.Handover).Contested)
			before := proofs()
			s.suffers("drain", s.owner(), 10*sec)
			assert.Equal(t, probes, proofs() > before, "the handover needs a proof")
		}
		require.Empty(t, s.judged(func() {
			s.suffers("forged claim", s.owner(), strangerMemory-2*time.Minute)
			for _, h := range s.hosts {
				s.suffers("terminate for long", h, 10*sec)
				s.awaitQuiet()
			}
			time.Sleep(3 * time.Minute)
			expectHandover(true)
			time.Sleep(strangerMemory)
			expectHandover(false)
		}))
	})
}
