package simulation

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// A planned restart costs no more than a reload of the same change, and never more than a crash.

// requiring makes all addresses require a check.
func requiring(cfg config.Config, check config.Check) config.Config {
	cfg.Checks = []config.Check{check}
	for i := range cfg.VIPs {
		cfg.VIPs[i].Require, cfg.VIPs[i].WhenNoneFit = []string{check.Name}, config.NoneFitKeep
	}
	return cfg
}

// inScripts runs a script with three hosts, in two variants.
func inScripts(t *testing.T, cfg config.Config, test func(s script, owner *host)) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, cfg, 3)
		s.perform(func() { test(s, s.owner()) })
	})
}

// slowChecks reloads all hosts with a check that takes longer to rise than a cluster may take to start.
func (s script) slowChecks(interval time.Duration, rise int) (undo func()) {
	var undos []func()
	for _, h := range s.hosts {
		undos = append(undos, s.reconfigure(h, func(c *config.Config) { c.Checks[0].Interval, c.Checks[0].Rise = interval, rise }))
	}
	time.Sleep(time.Duration(rise) * interval)
	return func() {
		for _, undo := range undos {
			undo()
		}
	}
}

func TestRestartWithTheService(t *testing.T) {
	inScripts(t, requiring(shippedConfig(), locally(web)), func(s script, owner *host) {
		defer s.watchAll()()
		revive := owner.killService(web.Service)
		restart(s.cluster, s.on(owner))
		time.Sleep(900 * ms)
		revive()
		time.Sleep(5 * sec)
	})
}

func TestServiceDoesNotSurviveARestart(t *testing.T) {
	inScripts(t, requiring(shippedConfig(), web), func(s script, owner *host) {
		defer s.slowChecks(sec, 20)()
		defer owner.killService(web.Service)()
		restart(s.cluster, s.on(owner))
		time.Sleep(2 * sec)
		assert.True(s.t, slices.Contains(s.standbysOf(owner), s.owner()), "the address has not moved")
	})
}

func TestHandoverToARestartedStandby(t *testing.T) {
	inScripts(t, requiring(shippedConfig(), web), func(s script, owner *host) {
		defer s.slowChecks(10*sec, 3)()
		gap := s.watchGap(s.addr)
		for _, h := range s.standbysOf(owner) {
			restart(s.cluster, s.on(h))
		}
		time.Sleep(4 * sec)
		s.mu.Lock()
		owner.terminate()
		s.mu.Unlock()
		time.Sleep(20 * sec)
		assert.Less(s.t, gap(), 50*ms, "it was no handover")
	})
}

func TestResultsThatAreNotAdopted(t *testing.T) {
	for name, replace := range map[string]func(script, *host){
		"of a changed check": func(s script, h *host) {
			h.withholdReloads()
			s.reconfigure(h, func(c *config.Config) { c.Checks[0].Timeout /= 2 })
			s.replace(h, restart)
		},
		"long ago": func(s script, h *host) {
			restart(s.cluster, s.on(h))
			s.mu.Lock()
			h.process.nextAfter = 16 * sec
			s.mu.Unlock()
			time.Sleep(20 * sec)
		},
		"of the process before the previous one": func(s script, h *host) {
			s.replace(h, restart)
			s.replace(h, killAndStart)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScripts(t, requiring(shippedConfig(), web), func(s script, owner *host) {
				defer s.slowChecks(sec, 10)()
				standby := s.otherThan(owner)
				replace(s, standby)
				assert.Contains(s.t, string(s.consul.Get(s.keys.Member(standby.name)).Value), "the check has not run yet")
			})
		})
	}
}

// TestCheckedGroupStaysInAnOutage gives the owner a check that has no result yet.
func TestCheckedGroupStaysInAnOutage(t *testing.T) {
	cfg := shippedFailover()
	cfg.VIPs[0].Group = "both"
	cfg.VIPs = append(cfg.VIPs, cfg.VIPs[0])
	cfg.VIPs[1].Prefix = plainConfig(2).VIPs[1].Prefix
	reload := func(s script, h *host) {
		s.reconfigure(h, func(c *config.Config) {
			c.Checks[0].Name = "new"
			c.VIPs[0].Require, c.VIPs[1].Require = []string{"new"}, []string{"new"}
		})
	}
	for name, event := range map[string]func(script, *host){
		"a reload": reload,
		"a restart": func(s script, h *host) {
			h.withholdReloads()
			reload(s, h)
			s.replace(h, restart)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScripts(t, requiring(cfg, locally(web)), func(s script, owner *host) {
				defer waysToLoseConsul["no servers"](s)()
				time.Sleep(35 * sec)
				defer s.watchAll()()
				event(s, owner)
				time.Sleep(6 * sec)
			})
		})
	}
}

func TestRestartWhileConsulStalls(t *testing.T) {
	const stall = 2500 * ms
	for name, begin := range map[string]func(script, *host){
		"the leader": func(s script, _ *host) { s.consul.FreezeLeader(0, stall) },
		"the agent": func(_ script, h *host) {
			h.consul.Freeze()
			time.AfterFunc(stall, h.consul.Thaw)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScripts(t, shippedConfig(), func(s script, owner *host) {
				defer s.watchAll()()
				for _, after := range []time.Duration{0, 1300 * ms} {
					begin(s, owner)
					time.Sleep(after)
					restart(s.cluster, s.on(owner))
					time.Sleep(10 * sec)
				}
			})
		})
	}
}

// TestOldProcessEndsTheOwnership has files with which the next process could not run the hooks of an address.
func TestOldProcessEndsTheOwnership(t *testing.T) {
	cfg := plainConfig(6)
	cfg.Hooks = hooks
	for name, tt := range map[string]struct {
		restart     func(*cluster, fault) func()
		othersLeave bool
	}{"without the address": {restart, false}, "invalid": {restartInvalid, true}} {
		t.Run(name, func(t *testing.T) {
			inScripts(t, cfg, func(s script, owner *host) {
				others := slices.DeleteFunc(slices.Clone(s.addrs[1:]), func(a netip.Addr) bool { return s.ownerOf(a) != owner })
				s.mu.Lock()
				old := owner.process
				s.mu.Unlock()
				gap := s.watchGap(s.addr)
				owner.withholdReloads()
				defer s.reconfigure(owner, func(c *config.Config) { s.removeVIP(c, s.addr) })()
				s.replace(owner, tt.restart)
				<-old.done
				assert.Equal(s.t, config.HookReleased, old.diary.last[s.addr.String()])
				assert.Empty(s.t, s.toldHooks(owner), "the new process has run a hook too")
				assert.Less(s.t, gap(), 50*ms, "it was no handover")
				for _, addr := range others {
					assert.Equal(s.t, tt.othersLeave, s.ownerOf(addr) != owner, "%s has left", addr)
				}
			})
		})
	}
}

// TestOwnershipEndsInARestart has another program unlock a key at any moment of a restart. The judges count the hooks.
func TestOwnershipEndsInARestart(t *testing.T) {
	cfg := shippedConfig()
	cfg.Hooks, cfg.VIPs[0].OnLoss = hooks, config.LossContend
	inScripts(t, cfg, func(s script, _ *host) {
		for after := time.Duration(0); after < 10*ms; after += ms {
			owner := s.owner()
			restart(s.cluster, s.on(owner))
			time.Sleep(after)
			keyUnlocked(s.cluster, s.on(owner))
			time.Sleep(12 * sec)
		}
	})
}
