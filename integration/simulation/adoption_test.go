package simulation

import (
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// exitForRestart returns when a host's process has exited for a planned restart. The next one starts after a pause.
func (s script) exitForRestart(h *host, pause time.Duration) {
	restart(s.cluster, s.on(h))
	s.mu.Lock()
	p := h.process
	p.nextAfter = pause
	s.mu.Unlock()
	assert.True(s.t, eventually(2*sec, func() bool { return p.gate.pass() != nil }))
}

// refuseRequests makes a host's Consul agent refuse the token, except for requests with one method.
func refuseRequests(except string) func(script, *host) {
	return func(_ script, h *host) {
		h.setFate(func(r simconsul.Request) (fate simconsul.Fate) {
			if r.Method != except {
				fate.Status, fate.Body = http.StatusForbidden, "Permission denied"
			}
			return fate
		})
	}
}

// TestRestartThatCannotAdopt expects what a crash costs, which is a move without a gap, and the hook that ends the ownership.
func TestRestartThatCannotAdopt(t *testing.T) {
	for name, test := range map[string]struct {
		pause     time.Duration
		meanwhile func(script, *host)
	}{
		"a wrong token":           {300 * ms, refuseRequests("")},
		"a token that only reads": {300 * ms, refuseRequests(http.MethodGet)},
		"Consul needs 6 s":        {300 * ms, func(_ script, h *host) { time.AfterFunc(6*sec, h.killConsulAgent()) }},
		"the session ends": {300 * ms, func(s script, h *host) {
			assert.NoError(s.t, s.consul.DestroySession(s.ledger.lock(s.keys.Member(h.name)).Session))
		}},
		"the address has expired": {10 * sec, func(script, *host) {}},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				cfg := shippedConfig()
				cfg.Hooks = hooks
				if seed == 1 {
					cfg.VIPs[0].Service = "from-a-pool"
				}
				s := newScript(t, seed, cfg, 3)
				s.perform(func() {
					owner, gap := s.owner(), s.watchGap(s.addr)
					s.exitForRestart(owner, test.pause)
					test.meanwhile(s, owner)
					defer owner.setFate(nil)
					time.Sleep(12 * sec)
					assert.Contains(t, s.standbysOf(owner), s.owner())
					assert.Less(t, gap(), 50*ms)
					assert.Equal(t, config.HookLost, s.toldHooks(owner))
				})
			})
		})
	}
}

// TestReloadBeforeTheAdoption has the adopted lock reach a VIP that has replaced the adopter.
func TestReloadBeforeTheAdoption(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		cfg.Hooks = hooks
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			owner := s.owner()
			s.exitForRestart(owner, 300*ms)
			answers := time.Now().Add(2500 * ms)
			owner.setFate(func(simconsul.Request) simconsul.Fate { return simconsul.Fate{Delay: max(time.Until(answers), 0)} })
			defer owner.setFate(nil)
			time.Sleep(2 * sec)
			defer s.reconfigure(owner, func(cfg *config.Config) { cfg.VIPs[0].Prefix = netip.PrefixFrom(s.addr, 25) })()
			time.Sleep(2 * sec)
			assert.True(t, s.ownerHoldsLock())
		})
	})
}
