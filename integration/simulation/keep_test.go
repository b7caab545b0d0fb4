package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// TestKeepDelaysNoTakeover ends the owner during an outage that the other members' sessions survive. With "keep" the
// address is back as soon as with "release".
func TestKeepDelaysNoTakeover(t *testing.T) {
	// Two runs differ by the phase of a proof's rounds, or of the window of max_arp_rate.
	for rate, differ := range map[int]time.Duration{0: 20 * ms, config.MinARPRate: sec} {
		for name, fail := range map[string]func(*cluster, fault) func(){"a killed process": forLong(kill), "a dead host": crash} {
			t.Run(fmt.Sprintf("%s, max_arp_rate %d", name, rate), func(t *testing.T) {
				cfg := plainConfig(1)
				cfg.MaxARPRate = rate
				cfg.VIPs[0].DeadMan, cfg.VIPs[0].HostCheck.Misses = 12*sec, 0 // so that the takeover follows the election
				released := gapAfterElection(t, cfg, fail)
				cfg.VIPs[0].OnOutage = config.OutageKeep
				require.Less(t, gapAfterElection(t, cfg, fail), released+differ)
			})
		}
	}
}

// TestSlowKeeperGetsItsLockBack has Consul return to the standby first, which has never asked the keeper for the address.
func TestSlowKeeperGetsItsLockBack(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := plainConfig(1)
		cfg.VIPs[0].OnOutage = config.OutageKeep
		if seed == 1 {
			cfg.MaxARPRate, cfg.VIPs[0].HostCheck.Misses = 20, 0
		}
		s := newScript(t, seed, cfg, 2+int(seed))
		s.perform(func() {
			owner := s.owner()
			if seed == 1 { // only ARP can ask, and the first question uses up all frames
				s.locked(func() { s.dropPings(owner.kernel.mac) })
			}
			s.tighten(strain{host: owner, lag: lag{in: 150 * ms}})
			defer s.watchAll()()
			healOwner, healStandby := cutOff(owner), cutOff(s.standbys()...)
			time.Sleep(40 * sec)
			healStandby()
			eventually(resumesWithin, func() bool { return s.isMember(s.standbysOf(owner)[0]) })
			time.Sleep(sec)
			healOwner()
			time.Sleep(resumesWithin)
		})
	})
}

// TestNoWaitForADeadKeeper kills the keeper's process in an outage. Its host answers, so only the address tells that it is gone.
func TestNoWaitForADeadKeeper(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := plainConfig(1)
		cfg.VIPs[0].OnOutage = config.OutageKeep
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			owner := s.owner()
			standby := s.otherThan(owner)
			defer cutOff(owner)()
			heal := cutOff(standby)
			time.Sleep(30 * sec)
			defer forLong(kill)(s.cluster, s.on(owner))()
			time.Sleep(10 * sec)
			heal()
			eventually(resumesWithin, func() bool { return s.isMember(standby) })
			time.Sleep(2 * sec)
			assert.True(t, s.has(standby), "the address is down")
		})
	})
}

// gapAfterElection lets the owner fail when Consul loses its leader for a second. It returns how long the address is down
// after the owner's session has ended.
func gapAfterElection(t *testing.T, cfg config.Config, fail func(*cluster, fault) func()) (gap time.Duration) {
	needsOverlay(t)
	synctest.Test(t, func(t *testing.T) {
		c, addr := newPlain(cfg, 3).withGateway(), cfg.VIPs[0].Addr()
		for _, s := range c.net.segment.stations {
			c.net.setFirewall(s.address(), nil)
		}
		session := func() string { return c.consul.Get(c.keys.Lock(addr.String())).Session }
		fails := kind{name: "failure and an election", machine: true, late: true, begin: func(c *cluster, f fault) (end func()) {
			time.Sleep(c.feltFor())
			owner, held := c.ownerOf(addr), session()
			f.host = c.indexOf(owner)
			c.consul.StopServers(sec)
			end = fail(c, f)
			for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(ms) {
				if now := c.ownerOf(addr); now == nil && session() != held {
					gap += ms
				} else if now != nil && now != owner {
					break
				}
			}
			return end
		}}
		c.run([][]fault{{{number: 1, kind: &fails}}})
		require.Empty(t, c.failures.String())
		require.Positive(t, gap)
		t.Log(gap)
	})
	return gap
}

// Consul and the hosts after the owner lose power together. There is no gateway, so the last host is the only witness.
func TestKeeperWithOneLivingWitness(t *testing.T) {
	for hosts, cfg := range map[int]config.Config{6: shippedKeep(), 8: cappedKeep(8, 1)} {
		inVariants(t, 1, func(t *testing.T, seed uint64) {
			s := newScript(t, seed, cfg, hosts)
			withoutGateway(s)
			s.prefer(s.hosts[0])
			s.perform(func() {
				time.Sleep(10 * sec)
				s.consul.StopServers(time.Minute)
				for _, h := range s.hosts[1 : hosts-1] {
					defer s.powerOff(h)()
				}
				assert.False(t, eventually(45*sec, func() bool { return !s.has(s.hosts[0]) }), "the owner has unbound the address")
			})
		})
	}
}
