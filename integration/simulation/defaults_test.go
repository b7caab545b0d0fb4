package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// What the default host check bears, and what it costs. Most other scripts with a lineup have the quick one.

// inEachDefaultLineup is inEachLineup with the default host check.
func inEachDefaultLineup(t *testing.T, hosts int, test func(*testing.T, lineup)) {
	for name, setting := range lineupSettings {
		setting.misses = config.DefaultHostCheckMisses
		t.Run(name, func(t *testing.T) { setting.run(t, hosts, test) })
	}
}

// outlastsPauses stalls the owner's host as live migrations do.
func outlastsPauses(t *testing.T, l lineup) {
	for _, pause := range []time.Duration{300 * ms, 750 * ms, 750 * ms} {
		l.stallFor(l.holder, pause)
		l.stays(2 * sec)
	}
	assert.Zero(t, l.verdicts())
}

func TestAPauseMovesNothingByDefault(t *testing.T) {
	inEachDefaultLineup(t, 3, outlastsPauses)
	t.Run("capped", func(t *testing.T) {
		lineupSetting{misses: config.DefaultHostCheckMisses, maxARPRate: config.MinARPRate}.run(t, 3, outlastsPauses)
	})
	t.Run("without Consul", func(t *testing.T) {
		lineupSetting{misses: config.DefaultHostCheckMisses, failover: true}.run(t, 3, func(t *testing.T, l lineup) {
			l.consul.StopServers(time.Minute)
			time.Sleep(5 * sec)
			outlastsPauses(t, l)
			time.Sleep(20 * sec)
			outlastsPauses(t, l)
		})
	})
}

func TestADeathByDefault(t *testing.T) {
	inEachDefaultLineup(t, 3, dieTogether(0, 900*ms))
	t.Run("capped", func(t *testing.T) {
		lineupSetting{misses: config.DefaultHostCheckMisses, maxARPRate: config.MinARPRate}.run(t, 3, func(t *testing.T, l lineup) {
			time.Sleep(20 * sec) // the first announcements use up the budget
			dieTogether(0, 3700*ms)(t, l)
		})
	})
}

// The standby bids before the host check's verdict, which must end the proof of that bid. The second in line
// has the lower MAC, and its turn comes meanwhile.
func TestADeathWithoutConsulByDefault(t *testing.T) {
	for name, loseConsul := range map[string]func(lineup){
		"with the leader": func(l lineup) { l.consul.KillLeader(10 * sec) },
		"in an outage": func(l lineup) {
			l.consul.StopServers(30 * sec)
			time.Sleep(15 * sec)
		},
	} {
		t.Run(name, func(t *testing.T) {
			lineupSetting{misses: config.DefaultHostCheckMisses, failover: true}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
				loseConsul(l)
				dieTogether(0, 900*ms)(t, l)
			})
		})
	}
}

// The owner asks its witnesses each second. It must keep quiet from before its first question until the steal.
func TestADeafOwnerByDefault(t *testing.T) {
	for phase := time.Duration(0); phase < sec; phase += 110 * ms {
		t.Run(phase.String(), func(t *testing.T) {
			inEachDefaultLineup(t, 3, func(t *testing.T, l lineup) {
				time.Sleep(phase)
				defer l.separate(l.holder, l.net.gateway.mac, l.line[0].kernel.mac, l.line[1].kernel.mac)()
				time.Sleep(900 * ms)
				assert.True(t, l.owner() == l.line[0], "the first standby does not serve")
			})
		})
	}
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
			inScripts(t, requiring(quick(cfg), config.DefaultRise), func(s script, _ *host) {
				defer s.watchAll()()
				for _, h := range s.hosts {
					h.withholdReloads()
					s.reconfigure(h, func(c *config.Config) {
						c.VIPs[0].HostCheck.Misses, c.Checks[0].Timeout = config.DefaultHostCheckMisses, config.DefaultCheckTimeout
					})
					s.replace(h, restart)
					time.Sleep(5 * sec)
				}
			})
		})
	}
}
