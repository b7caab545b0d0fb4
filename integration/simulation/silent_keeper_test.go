package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

func shippedKeep() config.Config {
	cfg := shippedConfig()
	cfg.VIPs[0].OnOutage = config.OutageKeep
	return cfg
}

// cappedKeep has the lowest max_arp_rate that allows a host check among some hosts.
func cappedKeep(hosts, addrs int) config.Config {
	cfg := shippedConfig()
	cfg.MaxARPRate, cfg.VIPs = 5*hosts, plainConfig(addrs).VIPs
	for i := range cfg.VIPs {
		cfg.VIPs[i].OnOutage, cfg.VIPs[i].Group = config.OutageKeep, "web"
	}
	return cfg
}

// partitioned is a cluster in which two hosts serve. The keeper is cut off from Consul and from the other hosts, and the
// holder's record lists it as silent.
type partitioned struct {
	script
	keeper, holder, standby *host
	heal                    func() // ends the partition; the keeper still lacks Consul
}

// inPartitions runs a test in both modes that keep an address and under the cap, with and without broadcast probes.
func inPartitions(t *testing.T, test func(partitioned)) {
	capped := func() config.Config { return cappedKeep(3, 1) }
	for mode, cfg := range map[string]func() config.Config{"keep": shippedKeep, "capped": capped, "failover": shippedFailover} {
		for name, behind := range map[string]suppression{"plain switch": floods, "dropped probes": dropsProbes} {
			t.Run(mode+", "+name, func(t *testing.T) { inPartition(t, cfg(), behind, test) })
		}
	}
}

func inPartition(t *testing.T, cfg config.Config, behind suppression, test func(partitioned)) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, cfg, 3)
		s.behind(behind)
		s.perform(func() {
			p := partitioned{script: s, keeper: s.hosts[0], holder: s.hosts[1], standby: s.hosts[2]}
			// The keeper pings the first other member as a witness. That must be the holder, or the standby would hear it unasked.
			defer s.reconfigure(p.standby, func(cfg *config.Config) { cfg.VIPs[0].Priority++ })()
			time.Sleep(5 * sec)
			s.moveTo(p.keeper) // it has the smallest MAC, so it stays when two keepers meet
			defer cutOff(p.keeper)()
			p.heal = s.splitOff(p.keeper.kernel)
			assert.True(t, eventually(time.Minute, func() bool { return len(s.ownersOf(s.addr)) == 2 }))
			time.Sleep(sec)
			assert.True(t, s.has(p.holder))
			test(p)
		})
	})
}

// healInOutage ends the partition after the holder has become a keeper too. The holder yields, and cannot write that.
func (p partitioned) healInOutage() {
	time.Sleep(35 * sec)
	p.heal()
	time.Sleep(15 * sec)
	assert.True(p.t, p.owner() == p.keeper, "the earlier keeper does not serve alone")
}

func (p partitioned) expectStandbyToTakeOver() {
	p.neverTwo(40 * sec)
	assert.True(p.t, p.owner() == p.standby, "the standby does not serve alone")
}

func TestSilentKeeperIsProbedAfterALostSession(t *testing.T) {
	inPartitions(t, func(p partitioned) {
		defer cutOff(p.holder)()
		reconnect := cutOff(p.standby)
		p.healInOutage()
		reconnect()
		p.expectStandbyToTakeOver()
	})
}

// steal lets the holder's host die after an outage of the servers. Its session has outlasted that, so the standby steals the lock.
// Further faults begin just before.
func (p partitioned) steal(faults ...func(partitioned) (end func())) {
	p.consul.StopServers(time.Hour)
	p.healInOutage()
	p.holder.consul.Cut(false)
	defer p.holder.consul.Heal()
	p.consul.StopServers(sec)
	time.Sleep(25 * sec)
	for _, begin := range faults {
		defer begin(p)()
	}
	defer p.powerOff(p.holder)()
	p.expectStandbyToTakeOver()
}

func TestSilentKeeperIsProbedAfterASteal(t *testing.T) {
	inPartitions(t, func(p partitioned) { p.steal() })
}

// Under the cap, a steal probes only a keeper that shows a sign of life.
func TestSilentKeeperThatIsHardToHear(t *testing.T) {
	for name, begin := range map[string]func(partitioned) func(){
		"no answer for its own address": func(p partitioned) func() { return ownUnanswered(p.cluster, p.on(p.keeper)) },
		"no answer to pings": func(p partitioned) func() {
			p.locked(func() { p.dropPings(p.keeper.kernel.mac) })
			return func() { p.locked(func() { p.net.setFirewall(p.keeper.kernel.mac, nil) }) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPartition(t, cappedKeep(20, 1), dropsProbes, func(p partitioned) { p.steal(begin) }) // a high cap makes the steal quick
		})
	}
}

// Under the cap, a proof for each address would take minutes.
func TestSilentKeeperIsAskedOnceForAllAddresses(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, cappedKeep(4, 12), 4)
		unbound := func(v config.VIP) bool { return len(s.ownersOf(v.Addr())) == 0 }
		s.perform(func() {
			defer s.powerOff(s.owner())()
			time.Sleep(time.Minute)
			defer s.powerOff(s.owner())()
			assert.True(t, eventually(6*sec, func() bool { return !slices.ContainsFunc(s.base.VIPs, unbound) }))
		})
	})
}

// The first dead host stays in the record as a keeper. Only "keep" has to wait for its silence again, which takes a second.
func TestSilentKeeperAndASecondDeadHost(t *testing.T) {
	for bound, cfg := range map[time.Duration]func() config.Config{2*tolerated + 400*ms: shippedKeep, tolerated + 100*ms: shippedFailover} {
		inVariants(t, 1, func(t *testing.T, seed uint64) {
			s := newScript(t, seed, cfg(), 4)
			s.perform(func() {
				defer s.replacedWithin(tolerated + 100*ms)()
				time.Sleep(time.Minute)
				defer s.replacedWithin(bound)()
			})
		})
	}
}

// The proof ends by the silence of the first dead host. The history must not call the second host dead too.
func TestSilentKeeperAndAKilledOwner(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedKeep(), 4)
		s.perform(func() {
			defer s.powerOff(s.owner())()
			time.Sleep(time.Minute)
			owner, events := s.owner(), s.watchHistory()
			defer forLong(kill)(s.cluster, s.on(owner))()
			s.locked(func() { owner.kernel.remove(s.addr, "by another program") })
			time.Sleep(10 * sec)
			assert.Equal(t, []string{owner.name + ">" + s.owner().name + " dead-process"}, events())
		})
	})
}
