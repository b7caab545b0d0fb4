package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// What the default host check bears, and what it costs.

// outlastsPauses stalls the owner's host as live migrations do.
func outlastsPauses(t *testing.T, l lineup) {
	for _, pause := range []time.Duration{300 * ms, 750 * ms, 750 * ms} {
		l.stallFor(l.holder, pause)
		l.stays(2 * sec)
	}
	assert.Zero(t, l.verdicts())
}

func TestAPauseMovesNothingByDefault(t *testing.T) {
	inEachLineup(t, 3, outlastsPauses)
	t.Run("capped", func(t *testing.T) {
		lineupSetting{maxARPRate: config.MinARPRate}.run(t, 3, outlastsPauses)
	})
	t.Run("without Consul", func(t *testing.T) {
		lineupSetting{failover: true}.run(t, 3, func(t *testing.T, l lineup) {
			l.consul.StopServers(time.Minute)
			time.Sleep(5 * sec)
			outlastsPauses(t, l)
			time.Sleep(20 * sec)
			outlastsPauses(t, l)
		})
	})
}

func TestADeathByDefault(t *testing.T) {
	inEachLineup(t, 3, dieTogether(0, 900*ms))
	t.Run("capped", func(t *testing.T) {
		lineupSetting{maxARPRate: config.MinARPRate}.run(t, 3, func(t *testing.T, l lineup) {
			time.Sleep(20 * sec) // the first announcements use up the budget
			dieTogether(0, 3700*ms)(t, l)
		})
	})
}

// The standbys lose the address by their polls long before the host check's verdict. The second in line has the lower MAC, and
// its turn comes meanwhile.
func TestADeathWithoutConsulByDefault(t *testing.T) {
	for name, loseConsul := range map[string]func(lineup){
		"with the leader": func(l lineup) { l.consul.KillLeader(10 * sec) },
		"in an outage": func(l lineup) {
			l.consul.StopServers(30 * sec)
			time.Sleep(15 * sec)
		},
	} {
		t.Run(name, func(t *testing.T) {
			lineupSetting{failover: true}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
				loseConsul(l)
				dieTogether(0, 900*ms)(t, l)
			})
		})
	}
}

func TestADeathSoonAfterAMove(t *testing.T) {
	inVariants(t, 3, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		cfg.VIPs[0].OnOutage = outageModes[seed]
		s := newScript(t, seed, cfg, 3)
		require.Empty(t, s.judged(func() {
			s.alone.Store(true)
			s.judge.then(fault{}, availability.Handover, nil)
			gap := s.watchGap(s.addr)
			defer s.failAfterMove(fault{number: 1}, s.addr, s.otherThan(s.owner()), s.heardWithin(s.addr), failure{availability.DeadHost, crash})()
			assert.Less(t, gap(), tolerated+100*ms)
		}))
	})
}

// During an upgrade, the owner may have the default while its standbys still have 8 misses.
func TestAFloodedOwnerWithMoreMissesThanItsStandbys(t *testing.T) {
	lineupSetting{misses: quickHostCheck.Misses}.run(t, 3, func(t *testing.T, l lineup) {
		defer l.reconfigure(l.holder, func(c *config.Config) { c.VIPs[0].HostCheck.Misses = config.DefaultHostCheckMisses })()
		time.Sleep(2 * sec)
		defer l.load(10, 30*ms)()
		l.stays(10 * sec)
		assert.Zero(t, l.verdicts())
	})
}

// An upgrade gives a bare file other timings, so the new process cannot use the old one's results.
func TestRestartsWithOtherTimingsMoveNothing(t *testing.T) {
	for name, cfg := range map[string]config.Config{"release": shippedConfig(), "failover": shippedFailover()} {
		t.Run(name, func(t *testing.T) {
			inScripts(t, requiring(cfg, locally(web)), func(s script, _ *host) {
				defer s.watchAll()()
				for _, h := range s.hosts {
					h.withholdReloads()
					s.reconfigure(h, func(c *config.Config) {
						c.VIPs[0].HostCheck.Misses, c.Checks[0].Timeout = 2*c.VIPs[0].HostCheck.Misses, 2*c.Checks[0].Timeout
					})
					s.replace(h, restart)
					time.Sleep(5 * sec)
				}
			})
		})
	}
}
