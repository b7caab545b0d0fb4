package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// load sends the owner a multiple of its port's rate, with a queue that fills at once.
func (l lineup) load(times float64, queue time.Duration) (end func()) {
	set := func(times float64, queue time.Duration) {
		l.locked(func() {
			l.holder.kernel.traffic.set(times * fullPort)
			l.net.segment.setLag(l.holder.kernel.mac, lag{in: queue})
		})
	}
	set(times, queue)
	return func() { set(0, 0) }
}

// replacedAfter returns how long it takes until the first standby has stolen the lock, or the limit. It must then
// serve within some time.
func (l lineup) replacedAfter(limit, serves time.Duration) time.Duration {
	began := time.Now()
	for l.ledger.lock(l.keys.Lock(l.addr.String())).Record.Node != l.line[0].name && time.Since(began) < limit {
		time.Sleep(ms)
	}
	took := time.Since(began)
	assert.True(l.t, eventually(serves, func() bool { return l.owner() == l.line[0] }), "the first standby does not serve")
	return took
}

func TestAFloodedOwnerIsNotTakenForDead(t *testing.T) {
	for times, queue := range map[float64]time.Duration{1: 300 * ms, 2: 30 * ms, 5: 300 * ms, 10: 30 * ms} {
		t.Run(fmt.Sprintf("%g times the rate, queue of %s", times, queue), func(t *testing.T) {
			test := func(t *testing.T, l lineup) {
				defer l.load(times, queue)()
				l.stays(20 * sec)
				assert.Zero(t, l.verdicts())
			}
			inEachLineup(t, 4, test)
			t.Run("capped", func(t *testing.T) { lineupSetting{maxARPRate: config.MinARPRate}.run(t, 3, test) })
		})
	}
}

func TestAFloodedKeeperIsNotTakenForDead(t *testing.T) {
	lineupSetting{failover: true}.run(t, 4, func(t *testing.T, l lineup) {
		l.consul.StopServers(time.Minute)
		time.Sleep(10 * sec)
		defer l.load(10, 30*ms)()
		l.stays(40 * sec)
		assert.Zero(t, l.verdicts())
	})
}

func TestAFloodedOwnerDies(t *testing.T) {
	inEachLineup(t, 3, func(t *testing.T, l lineup) {
		defer l.load(10, 30*ms)()
		l.stays(2 * sec)
		dieTogether(0, tolerated+100*ms)(t, l)
	})
}

// The owner probes its witnesses each second, which must not pass for a sign of life at any moment.
func TestADeafOwnerIsReplacedAsFastAsADeadOne(t *testing.T) {
	for phase := time.Duration(0); phase < sec; phase += 40 * ms {
		t.Run(phase.String(), func(t *testing.T) {
			inEachLineup(t, 3, func(t *testing.T, l lineup) {
				time.Sleep(phase)
				defer l.separate(l.holder, l.net.gateway.mac, l.line[0].kernel.mac, l.line[1].kernel.mac)()
				time.Sleep(tolerated + 80*ms)
				assert.True(t, l.owner() == l.line[0], "the first standby does not serve")
			})
		})
	}
}

// It must not keep quiet for a verdict that takes seconds, or it would notice its dead end late.
func TestADeafKeeperWithASlowHostCheck(t *testing.T) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		cfg := shippedFailover()
		cfg.VIPs[0].HostCheck.Interval, cfg.VIPs[0].HostCheck.Misses = sec, 3
		s := newScript(t, seed, cfg, 3)
		s.perform(func() {
			keeper := s.owner()
			defer cutOff(s.hosts...)()
			time.Sleep(40*sec + time.Duration(seed)*250*ms)
			defer switchStalls(s.cluster, fault{})()
			time.Sleep(5 * sec)
			s.locked(func() { assert.False(t, keeper.kernel.has(s.addr), "it still keeps the address") })
		})
	})
}

// The leg that is left carries clients, and the second standby.
func TestSignsOfLifeDoNotShieldABrokenBond(t *testing.T) {
	inEachLineup(t, 3, func(t *testing.T, l lineup) {
		defer l.load(1, 0)()
		defer l.separate(l.holder, l.line[0].kernel.mac)()
		took := l.replacedAfter(10*sec, tolerated+400*ms) // the owner lives, so a frame of its own may force a proof
		assert.Greater(t, took, 5*sec+tolerated-200*ms)
		assert.Less(t, took, 5*sec+2*tolerated+100*ms, "one of its routine frames may restart the silence")
	})
}

func TestABusyOwnerWhoseChecksArriveSendsNoSigns(t *testing.T) {
	inEachLineup(t, 4, func(t *testing.T, l lineup) {
		defer l.load(1, 0)()
		assert.Less(t, l.pingsIn(3*sec, func(f *frame) bool { return f.from == l.holder.kernel.mac }), 20, "only its witnesses get a few")
	})
}

// The deaf host is third in line for the address of its own first standby, and its pings would pass for signs of life.
func TestADeafOwnerThatChecksItsStandby(t *testing.T) {
	inVariants(t, 6, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, plainConfig(2), 4)
		for i, h := range s.hosts {
			cfg := plainConfig(2)
			cfg.VIPs[0].Priority, cfg.VIPs[1].Priority = 100+i, 100+(i+3)%4
			cfg.VIPs[0].PreemptDelay, cfg.VIPs[1].PreemptDelay = config.DefaultPreemptDelay, config.DefaultPreemptDelay
			h.original, h.config = &cfg, &cfg
		}
		s.perform(func() {
			time.Sleep(config.DefaultPreemptDelay + time.Duration(seed)*13*ms) // within a relaxed interval
			l := lineup{s, s.hosts[0], s.hosts[1:]}
			assert.True(t, s.owner() == l.holder && s.ownerOf(s.addrs[1]) == l.line[0], "the owners")
			defer l.separate(l.holder, l.net.gateway.mac, l.line[0].kernel.mac, l.line[1].kernel.mac, l.line[2].kernel.mac)()
			assert.Less(t, l.replacedAfter(2*sec, 150*ms), tolerated+100*ms)
		})
	})
}

// The successor gets the lock, and hardly any of its probes reaches the owner. The judges look for two owners.
func TestAFloodedOwnerLosesItsSession(t *testing.T) {
	for _, times := range []float64{2, 10} {
		t.Run(fmt.Sprint(times, " times the rate"), func(t *testing.T) {
			inEachLineup(t, 3, func(_ *testing.T, l lineup) {
				defer l.load(times, 30*ms)()
				time.Sleep(sec)
				defer cutOff(l.holder)()
				time.Sleep(12 * sec)
				l.powerOff(l.holder)() // its agent would exit when it reaches Consul again
			})
		})
	}
}

// The flooded host may be Consul's leader.
func TestAFloodedOwnerKeepsItsAddressThroughAnElection(t *testing.T) {
	for _, times := range []float64{2, 10} {
		lineupSetting{failover: true}.run(t, 3, func(_ *testing.T, l lineup) {
			defer l.load(times, 30*ms)()
			l.consul.StopServers(12 * sec)
			l.stays(20 * sec)
		})
	}
}
