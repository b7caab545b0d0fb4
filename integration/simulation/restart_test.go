package simulation

import (
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// replace ends a host's process, and waits until the next one has run for a while.
func (s script) replace(h *host, end func(*cluster, fault) func()) {
	end(s.cluster, s.on(h))
	time.Sleep(4*sec + 3*s.hookTimeout())
}

// toldHooks returns the last event of the first address's ownership that the hooks of the host's present process have got.
func (s script) toldHooks(h *host) config.HookEvent {
	s.mu.Lock()
	d := h.process.diary
	s.mu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last[s.addr.String()]
}

// watchAll returns a function that asserts that no address has moved or been down from now on.
func (s script) watchAll() (assertStill func()) {
	before, gaps := s.moves(), []func() time.Duration{}
	for _, addr := range s.addrs {
		gaps = append(gaps, s.watchGap(addr))
	}
	return func() {
		assert.Equal(s.t, before, s.moves())
		for i, gap := range gaps {
			assert.Zero(s.t, gap(), s.addrs[i])
		}
	}
}

// TestRestartsMoveNothing restarts each host in turn, and then kills each.
func TestRestartsMoveNothing(t *testing.T) {
	for name, change := range map[string]func(*config.Config){
		"plain":    func(*config.Config) {},
		"failover": func(c *config.Config) { *c = shippedFailover() },
		"the cap":  func(c *config.Config) { c.MaxARPRate = config.MinARPRate },
		"no check": func(c *config.Config) { c.Consul.CheckTTL = 0 },
		"strict":   func(c *config.Config) { c.VIPs[0].Takeover = config.TakeoverStrict },
		"a group that prefers a host": func(c *config.Config) {
			c.VIPs = plainConfig(3).VIPs
			for i := range c.VIPs {
				c.VIPs[i].Group, c.VIPs[i].PreemptDelay = "all", config.DefaultPreemptDelay
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				cfg := shippedConfig()
				change(&cfg)
				s := newScript(t, seed, cfg, 3)
				s.perform(func() {
					defer s.watchAll()()
					for _, end := range []func(*cluster, fault) func(){restart, killAndStart} {
						for _, h := range s.hosts {
							s.replace(h, end)
						}
					}
				})
			})
		})
	}
}

func TestHooksOfARestart(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		cfg.Hooks = hooks
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			owner := s.owner()
			for range 2 * 4 { // planned restarts are no crash loop
				s.replace(owner, restart)
				assert.Empty(t, s.toldHooks(owner))
			}
			s.replace(owner, killAndStart)
			assert.Equal(t, config.HookAcquired, s.toldHooks(owner), "nobody knows whether they had finished")
			assert.Equal(t, owner, s.owner())
		})
	})
}

func TestCrashLoopMovesTheAddress(t *testing.T) {
	inVariants(t, 3, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 3)
		s.perform(func() {
			owner, began, gap := s.owner(), time.Now(), s.watchGap(s.addr)
			for time.Since(began) < 30*sec && !slices.Contains(s.standbysOf(owner), s.owner()) {
				killAndStart(s.cluster, fault{host: s.indexOf(owner), draw: seed})
				time.Sleep(2 * sec)
			}
			assert.Contains(t, s.standbysOf(owner), s.owner())
			assert.Less(t, gap(), sec)
		})
	})
}

// TestRestartAsTheCheckExpires has the next process reach the check just after it has expired, while the servers still know
// the session. The process must start as a standby, and not exit.
func TestRestartAsTheCheckExpires(t *testing.T) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 2)
		s.perform(func() {
			owner := s.owner()
			var expires atomic.Pointer[time.Time]
			owner.setFate(func(r simconsul.Request) (fate simconsul.Fate) {
				switch {
				case strings.HasPrefix(r.Path, "/v1/agent/check/update/"):
					expires.Store(new(time.Now().Add(s.base.Consul.CheckTTL)))
				case r.Path == "/v1/agent/service/register" && time.Until(*expires.Load()) < 2*sec:
					fate.Delay = time.Until(*expires.Load()) + ms
				}
				return fate
			})
			defer owner.setFate(nil)
			time.Sleep(sec)
			s.mu.Lock()
			owner.process.nextAfter = s.base.Consul.CheckTTL - 1200*ms
			owner.kill()
			s.mu.Unlock()
			time.Sleep(10 * sec)
			assert.True(t, s.ownerHoldsLock())
		})
	})
}

func (s script) standbysOf(owner *host) []*host {
	return s.hostsWhere(func(h *host) bool { return h != owner })
}

// TestRestartWithAnotherConfiguration removes one of the owner's two addresses, which only the new process learns.
func TestRestartWithAnotherConfiguration(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := plainConfig(4)
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			owner := s.owner()
			own := slices.DeleteFunc(slices.Clone(s.addrs), func(a netip.Addr) bool { return s.ownerOf(a) != owner })
			if !assert.Len(t, own, 2) {
				return
			}
			stays, leaves := s.watchGap(own[0]), s.watchGap(own[1])
			owner.withholdReloads()
			defer s.reconfigure(owner, func(cfg *config.Config) { s.removeVIP(cfg, own[1]) })()
			updateJob(s.cluster, s.on(owner))
			assert.True(t, eventually(sec+tolerated, func() bool { return s.ownerOf(own[1]) == s.standbysOf(owner)[0] }), "it has not left at once")
			time.Sleep(10 * sec)
			assert.Equal(t, owner, s.ownerOf(own[0]))
			assert.Zero(t, stays())
			assert.Less(t, leaves(), 300*ms)
		})
	})
}

// TestRestartWaitsForConsulOnce ends an ownership during that wait, so that the restart is prepared again.
func TestRestartWaitsForConsulOnce(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := plainConfig(2)
		for i := range cfg.VIPs {
			cfg.VIPs[i].OnOutage = config.OutageKeep
		}
		cfg.Consul.CheckTTL = 0
		s := newScript(t, seed, cfg, 1)
		s.perform(func() {
			owner := s.owner()
			p := owner.latest.Load()
			owner.setFate(func(simconsul.Request) simconsul.Fate { return simconsul.Fate{Delay: 10 * sec} })
			defer owner.setFate(nil)
			restart(s.cluster, s.on(owner))
			time.Sleep(sec)
			defer s.begin("foreign address", owner)()
			time.Sleep(4500 * ms)
			assert.ErrorIs(t, p.gate.pass(), errKilled, "it has not exited")
		})
	})
}

// TestRestartWhileTheAddressIsUnbound has an ownership that awaits Consul's confirmation. The next process must end it.
func TestRestartWhileTheAddressIsUnbound(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := plainConfig(2)
		cfg.Hooks, cfg.VIPs[1].OnOutage = hooks, config.OutageKeep
		s := newScript(t, seed, cfg, 1)
		s.perform(func() {
			owner := s.owner()
			defer owner.killConsulAgent()()
			s.locked(func() { owner.kernel.stalled = true })
			time.Sleep(3 * sec)
			s.locked(func() { owner.kernel.stalled = false })
			s.net.segment.forge(s.addr, everybody) // it could be a successor's
			assert.True(t, eventually(sec, func() (unbound bool) {
				s.locked(func() { unbound = owner.kernel.addresses[s.addr] == nil })
				return unbound
			}))
			assert.Equal(t, config.HookAcquired, s.toldHooks(owner))
			s.exitForRestart(owner, 300*ms)
			time.Sleep(8 * sec)
			assert.Equal(t, config.HookLost, s.toldHooks(owner))
		})
	})
}
