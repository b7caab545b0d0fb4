package simulation

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// warnedSites are the ways in which Consul's warning reaches an address.
var warnedSites = map[string]func(cfg *config.Config, v *config.VIP){
	"a check":      func(*config.Config, *config.VIP) {},
	"a pool":       func(_ *config.Config, v *config.VIP) { v.Service = "from-a-pool" },
	"a group":      func(_ *config.Config, v *config.VIP) { v.Group = "web" },
	"capped group": func(cfg *config.Config, v *config.VIP) { cfg.MaxARPRate, v.Group = config.MinARPRate, "web" },
	"hooks":        func(cfg *config.Config, _ *config.VIP) { cfg.Hooks = hooks },
	"failover":     func(_ *config.Config, v *config.VIP) { v.OnOutage = config.OutageFailover },
}

// onWarnedSites runs a test with three hosts on some of those sites, or on all.
func onWarnedSites(t *testing.T, test func(*testing.T, script), names ...string) {
	for name, change := range warnedSites {
		if len(names) > 0 && !slices.Contains(names, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				cfg := requiring(plainConfig(2), web)
				for i := range cfg.VIPs {
					change(&cfg, &cfg.VIPs[i])
				}
				if cfg.VIPs[0].Group == "" {
					cfg.VIPs = cfg.VIPs[:1]
				}
				test(t, newScript(t, seed, cfg, 3))
			})
		})
	}
}

// overload lets the clients of the first address overload each host that has it.
func (s script) overload(recovery time.Duration) (end func()) {
	s.judge.then(fault{}, availability.FailedCheck, nil)
	return eachOf(s.hosts, load{s.addr, 2 * sec, recovery}.burden)
}

// oneRound is enough for an address to visit three overloaded hosts.
const oneRound = 40 * sec

func TestAnOverloadedAddressRestsAfterOneRound(t *testing.T) {
	for name, recovery := range map[string]time.Duration{"quick recovery": sec, "slow recovery": 10 * sec} {
		t.Run(name, func(t *testing.T) {
			onWarnedSites(t, func(t *testing.T, s script) {
				require.Empty(t, s.judged(func() {
					moves := s.watchMoves()
					defer s.overload(recovery)()
					time.Sleep(2 * oneRound)
					assert.Positive(t, moves(), "the first warning may mean a dead service")
					assert.LessOrEqual(t, moves(), len(s.hosts))
					assert.True(t, s.hasAll(s.owner()), "the group is apart")
					assert.NotEmpty(t, s.readKeys().WhyWarning(s.addr.String(), s.owner().name), "the warning is not published")
				}))
			})
		})
	}
}

func TestARestingAddressStays(t *testing.T) {
	for name, event := range map[string]func(script){
		"a restart": func(s script) { s.replace(s.owner(), restart) },
		"a crash":   func(s script) { s.replace(s.owner(), killAndStart) },
		"a reload": func(s script) {
			s.reconfigure(s.owner(), func(cfg *config.Config) { cfg.Checks[0].Interval *= 2 })
		},
		"an outage": func(s script) {
			s.consul.StopServers(20 * sec)
			time.Sleep(20 * sec)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onWarnedSites(t, func(t *testing.T, s script) {
				s.perform(func() {
					defer s.overload(sec)()
					time.Sleep(oneRound / 2)
					moves := s.watchMoves()
					event(s)
					time.Sleep(oneRound / 2)
					assert.Zero(t, moves())
				})
			}, "a pool", "a group", "failover")
		})
	}
}

// A script that exits with 1 shows a dead service as a warning.
func TestADeadServiceWithAWarningAlwaysLosesItsAddress(t *testing.T) {
	for _, preempt := range []bool{false, true} {
		t.Run(map[bool]string{false: "back by move", true: "back by preempt"}[preempt], func(t *testing.T) {
			onWarnedSites(t, func(t *testing.T, s script) {
				first := s.hosts[1]
				if preempt {
					s.preemptFor(first)
				}
				s.perform(func() {
					for range 3 {
						if !preempt && s.owner() != first {
							s.moveAtOnce(s.addr, first)
						}
						assert.True(t, eventually(15*sec, func() bool { return s.hasAll(first) }), "it does not return")
						time.Sleep(sec)
						pass := first.warn()
						time.Sleep(web.Interval + 100*ms)
						assert.False(t, slices.ContainsFunc(s.addrs, func(a netip.Addr) bool { return s.ownerOf(a) == first }), "it stays")
						pass()
						time.Sleep(2 * sec)
					}
				})
			}, "a check", "a pool", "a group")
		})
	}
}

// A deployment restarts the service on each host in turn, and Consul calls each restart a warning.
func TestADeadServiceLosesItsAddressAfterADeployment(t *testing.T) {
	onWarnedSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			time.Sleep(time.Minute)
			first := s.owner()
			s.restartInTurn(first, (*host).warn, 3*sec)
			assert.Equal(t, first.name, s.owner().name, "the deployment has not brought the address back")
			defer first.warn()()
			time.Sleep(2 * sec)
			assert.NotEqual(t, first.name, s.owner().name)
		})
	}, "a check", "a pool", "a group")
}

func TestAWarningMovesARestedAddressAgainAfterACalmMinute(t *testing.T) {
	onWarnedSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			end := s.overload(sec)
			time.Sleep(oneRound / 2)
			end()
			time.Sleep(time.Minute + 3*sec)
			owner := s.owner()
			defer owner.warn()()
			time.Sleep(2 * sec)
			assert.NotEqual(t, owner.name, s.owner().name)
		})
	}, "a check")
}

func TestPreemptWaitsForAServiceThatWavers(t *testing.T) {
	onWarnedSites(t, func(t *testing.T, s script) {
		preferred := s.hosts[1]
		s.preemptFor(preferred)
		require.Empty(t, s.judged(func() {
			s.ailAgain(fault{}, loopCrashes, (*host).warn, preferred)
			moves := s.watchMoves()
			s.ailAgain(fault{}, 3, (*host).warn, preferred)
			assert.Zero(t, moves(), "it goes back to a service that wavers")
			assert.True(t, eventually(time.Minute, func() bool { return s.hasAll(preferred) }), "it does not return")
		}))
	}, "a check", "a pool")
}

func TestJudgeFindsAnAddressThatDoesNotRest(t *testing.T) {
	onWarnedSites(t, func(t *testing.T, s script) {
		violations := s.judged(func() {
			for range len(s.hosts) + movesToRest + 1 { // each move has a cause, but the judge is told of no fault
				owner := s.owner()
				pass := owner.warn()
				time.Sleep(2 * sec)
				pass()
				time.Sleep(time.Minute + 2*sec)
			}
		})
		assert.Contains(t, violations, "does not come to rest")
	}, "a check")
}
