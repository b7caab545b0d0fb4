package simulation

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// waysToLoseConsul take Consul from all hosts until end is called.
var waysToLoseConsul = map[string]func(s script) (end func()){
	"no servers": func(s script) func() {
		s.consul.StopServers(time.Hour)
		return func() { s.consul.StopServers(sec) }
	},
	"no agents": func(s script) func() { return s.killConsulAgents(rand.New(rand.NewPCG(1, 1))) },
}

// inOutages runs a script for each way to lose Consul.
func inOutages(t *testing.T, cfg config.Config, test func(s script, loseConsul func() (end func()))) {
	for name, lose := range waysToLoseConsul {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, cfg, 3)
				s.perform(func() { test(s, func() func() { return lose(s) }) })
			})
		})
	}
}

func TestRestartsInAnOutageMoveNothing(t *testing.T) {
	keep, pooled := shippedFailover(), checkedFailover()
	keep.VIPs[0].OnOutage = config.OutageKeep
	pooled.VIPs[0].Require, pooled.VIPs[0].Service = nil, web.Service
	for name, cfg := range map[string]config.Config{"keep": keep, "failover": shippedFailover(), "a check": checkedFailover(), "a pool": pooled} {
		t.Run(name, func(t *testing.T) {
			cfg.Hooks = hooks
			inOutages(t, cfg, func(s script, loseConsul func() func()) {
				defer s.watchAll()()
				end := loseConsul()
				for _, age := range []time.Duration{sec, 30 * sec} { // with the lock, and without
					time.Sleep(age)
					for _, h := range s.hosts {
						s.replace(h, restart)
						time.Sleep(2 * sec)
						assert.Empty(s.t, s.toldHooks(h))
					}
				}
				for _, h := range s.hosts {
					s.replace(h, killAndStart)
				}
				time.Sleep(10 * sec)
				end()
				time.Sleep(resumesWithin)
				assert.True(s.t, s.ownerHoldsLock())
			})
		})
	}
}

func TestShortLifetimeOutlastsARestart(t *testing.T) {
	cfg := shippedFailover()
	cfg.Consul.CheckTTL, cfg.VIPs[0].DeadMan = 0, 3*sec
	inOutages(t, cfg, func(s script, loseConsul func() func()) {
		defer loseConsul()()
		time.Sleep(time.Minute)
		defer s.watchAll()()
		s.replace(s.owner(), restart)
	})
}

// TestConsulReturnsJustAfterARestart has the keeper meet the session of the previous process.
func TestConsulReturnsJustAfterARestart(t *testing.T) {
	for _, away := range []time.Duration{1500 * ms, 2500 * ms} {
		inVariants(t, 2, func(t *testing.T, seed uint64) {
			s := newScript(t, seed, shippedFailover(), 3)
			s.perform(func() {
				defer s.watchAll()()
				heal := cutOff(s.owner())
				killAndStart(s.cluster, fault{host: s.indexOf(s.owner()), draw: 2})
				time.Sleep(away)
				heal()
				time.Sleep(resumesWithin)
				assert.True(t, s.ownerHoldsLock())
			})
		})
	}
}

func TestRestartedStandbysTakeOver(t *testing.T) {
	inOutages(t, checkedFailover(), func(s script, loseConsul func() func()) {
		defer loseConsul()()
		time.Sleep(s.keepsAfter())
		for _, h := range s.hosts {
			s.replace(h, restart)
		}
		gap := s.watchGap(s.addr)
		defer s.powerOff(s.owner())()
		time.Sleep(3 * sec)
		assert.Less(s.t, gap(), tolerated+300*ms)
	})
}

func TestCrashLoopInAnOutageMovesTheAddress(t *testing.T) {
	inOutages(t, shippedFailover(), func(s script, loseConsul func() func()) {
		defer loseConsul()()
		owner := s.owner()
		for began := time.Now(); time.Since(began) < 30*sec && (s.owner() == owner || s.owner() == nil); time.Sleep(2 * sec) {
			killAndStart(s.cluster, fault{host: s.indexOf(owner), draw: 2})
		}
		assert.Contains(s.t, s.standbysOf(owner), s.owner())
	})
}

// cutPower takes the power from all hosts and from Consul's servers, and lets some hosts return without those.
func (s script) cutPower(early ...*host) (end func()) {
	boots := map[*host]func(){}
	s.consul.StopServers(time.Hour)
	for _, h := range s.hosts {
		boots[h] = s.powerOff(h)
	}
	time.Sleep(time.Minute)
	for _, h := range early {
		boots[h]()
		delete(boots, h)
	}
	return func() {
		s.consul.StopServers(sec)
		for _, h := range s.hosts {
			if boot := boots[h]; boot != nil {
				boot()
			}
		}
	}
}

func TestPowerCut(t *testing.T) {
	for name, early := range map[string]func(s script) []*host{
		"the owner":    func(s script) []*host { return []*host{s.owner()} },
		"one standby":  func(s script) []*host { return s.standbysOf(s.owner())[:1] },
		"the standbys": func(s script) []*host { return s.standbysOf(s.owner()) },
		"all":          func(s script) []*host { return s.hosts },
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, shippedFailover(), 3)
				s.perform(func() {
					end := s.cutPower(early(s)...)
					time.Sleep(2 * sec)
					assert.Nil(t, s.owner(), "the address was not silent for long enough")
					assert.True(t, eventually(2*sec, func() bool { return s.owner() != nil }))
					time.Sleep(5 * sec)
					defer s.watchAll()()
					end()
					time.Sleep(time.Minute)
					assert.True(t, s.ownerHoldsLock())
				})
			})
		})
	}
}

// TestPowerCutServesNothing has the cases in which no host may serve before Consul is back.
func TestPowerCutServesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg     config.Config
		arrange func(s script) (undo func())
	}{
		"an operator has taken it down": {shippedFailover(), func(s script) func() { return s.written(s.keys.Pin(s.addr.String()), kv.Nobody) }},
		"a host was off meanwhile": {shippedFailover(), func(s script) func() {
			boot := s.powerOff(s.hosts[0])
			time.Sleep(20 * sec)
			undo := s.written(s.keys.Pin(s.addr.String()), kv.Nobody)
			time.Sleep(3 * sec)
			s.consul.StopServers(time.Hour)
			boot()
			return undo
		}},
		"the health is unknown": {checkedFailover(), func(script) func() { return func() {} }},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, tt.cfg, 3)
				s.perform(func() {
					defer tt.arrange(s)()
					time.Sleep(3 * sec)
					defer s.cutPower(s.hosts...)()
					if len(tt.cfg.Checks) > 0 {
						defer s.killConsulAgents(rand.New(rand.NewPCG(seed, 1)))()
					}
					assert.False(t, s.bindsWithin(time.Minute, s.addr, s.hosts...))
				})
			})
		})
	}
}

// TestForgottenHostIsVetoed has a host return that was off while the others were restarted, and have forgotten it.
func TestForgottenHostIsVetoed(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			old, others := s.hosts[0], s.hosts[1:]
			s.mu.Lock()
			file := old.drive.file
			old.stopForGood()
			s.mu.Unlock()
			time.Sleep(5 * sec)
			for _, h := range others {
				s.replace(h, terminate)
			}
			time.Sleep(10 * sec)
			defer s.written(s.keys.Pin(s.addr.String()), kv.Nobody)()
			defer cutOff(old)()
			time.Sleep(3 * sec)
			s.mu.Lock()
			old.drive.file = file
			old.ensure()
			s.mu.Unlock()
			assert.False(t, s.bindsWithin(30*sec, s.addr, s.hosts...))
		})
	})
}

// TestNoKeepingAfterASuspend kills the process as its machine wakes, which still has the address that another has taken.
func TestNoKeepingAfterASuspend(t *testing.T) {
	inOutages(t, shippedFailover(), func(s script, loseConsul func() func()) {
		defer loseConsul()()
		time.Sleep(s.keepsAfter())
		slept := s.owner()
		wake := suspend(s.cluster, s.on(slept))
		time.Sleep(20 * sec)
		standIn := s.owner()
		killAndStart(s.cluster, fault{host: s.indexOf(slept), draw: 2})
		wake()
		time.Sleep(5 * sec)
		assert.Equal(s.t, standIn, s.owner())
		assert.Empty(s.t, s.toldHooks(slept), "it has adopted the address")
	})
}
