package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// A showing is a script that needs an excuse, in a cluster with checkedConfig.
type showing struct {
	excuse  string
	hosts   int
	prepare func(script) // before the start; may be nil
	faults  func(s script, owner *host)
}

// outlasts is longer than the bounds of a few faults.
const outlasts = 2*config.DefaultSessionTTL + 25*sec

func withoutGateway(s script) { s.net.gateway.on, s.net.gateway, s.net.router = false, nil, ownAddrs{} }

func withFailover(s script) {
	s.base.VIPs[0].OnOutage = config.OutageFailover
}

func withHookThatHangsAtALoss(s script) {
	s.base.Hooks = hooks
	s.hangsAt = config.HookLost
}

// showings are limits that random faults seldom or never reach, mostly because those end too soon.
var showings = []showing{
	{stallWithoutWitness, 2, withoutGateway, func(s script, owner *host) {
		defer s.begin("kill for long", owner)()
		s.suffers("stall of the switch", owner, 5900*ms)
	}},
	{startedInStall, 2, func(s script) { s.base.VIPs[0].DeadMan += 3 * sec }, func(s script, owner *host) { // so that it outlasts the proof
		defer s.begin("stall of the switch", owner)()
		s.suffers("killed and started at once", s.otherThan(owner), 0)
		s.suffers("kill for long", owner, 7*sec)
	}},
	{startedInStall, 2, func(s script) { s.base.VIPs[0].DeadMan += 3 * sec }, func(s script, owner *host) {
		endStall := s.begin("stall of the switch", owner)
		s.suffers("interface deleted", s.otherThan(owner), 100*ms)
		defer s.begin("kill for long", owner)()
		time.Sleep(7 * sec)
		endStall()
		time.Sleep(sec)
	}},
	{lateRequest, 2, nil, func(s script, owner *host) {
		defer s.begin("kernel held up", owner)()
		s.locked(func() { owner.kernel.remove(s.addr, "by another program") })
		time.Sleep(100 * ms) // the request that adds it again waits
		s.suffers("key deleted", owner, 2*sec)
	}},
	{removedInShortPause, 2, nil, func(s script, owner *host) {
		owner.consul.Cut(false) // so that the refresh comes before the news
		defer owner.consul.Heal()
		resume := s.begin("pause", owner)
		s.locked(func() { owner.kernel.remove(s.addr, "by another program") })
		s.suffers("lock unlocked", owner, 700*ms)
		resume()
		time.Sleep(sec)
	}},
	{muteVictim, 2, func(s script) { s.base.Consul.CheckTTL = 0 }, func(s script, owner *host) {
		defer s.begin("own address changed", owner)()
		s.suffers("kill for long", owner, 15*sec)
	}},
	{hinderedStop, 2, nil, func(s script, owner *host) {
		defer s.begin("pause", owner)()
		s.suffers("terminate", owner, 6*sec)
	}},
	{"broken segment", 3, nil, func(s script, owner *host) {
		defer s.begin("ARP policed", owner)()
		s.locked(func() { s.net.segment.policer.SetBurst(0) })
		s.suffers("crash", owner, outlasts)
	}},
	{"erratic Consul", 2, nil, func(s script, owner *host) { s.suffers("list filtered", owner, outlasts) }},
	{"failing kernel", 2, nil, func(s script, owner *host) { s.suffers("kernel held up", owner, 15*sec) }},
	{"foreign lock", 2, nil, func(s script, owner *host) {
		end := releaseAndHold(s.cluster, s.on(owner))
		defer s.begin("consul lock", owner)()
		time.Sleep(5 * sec)
		end()
		time.Sleep(outlasts)
	}},
	{"forged signals", 3, withFailover, func(s script, owner *host) {
		defer cutOff(s.hosts...)()
		time.Sleep(s.keepsAfter())
		defer s.begin("crash", owner)()
		defer s.begin("forged signals", owner)()
		forgedSignals(s.cluster, fault{lasts: outlasts})
	}},
	{"refused frames", 2, nil, func(s script, owner *host) {
		defer s.begin("kill for long", owner)()
		s.suffers("frames refused", s.otherThan(owner), 80*sec)
		time.Sleep(longestBackOff)
	}},
	{"hold-off", 2, nil, func(s script, owner *host) {
		defer s.begin("terminate for long", s.otherThan(owner))()
		s.awaitQuiet()
		s.suffers("release", owner, 15*sec)
	}},
	{"hook before an exit", 2, withHookThatHangsAtALoss, func(s script, owner *host) {
		defer s.begin("terminate for long", s.otherThan(owner))()
		s.awaitQuiet()
		s.suffers("key deleted", owner, outlasts)
	}},
	{"silent gateway", 2, nil, func(s script, owner *host) {
		defer s.begin("router down", owner)()
		s.suffers("crash", owner, outlasts)
	}},
	{"last member", 2, func(s script) { s.nuisances, s.base.VIPs[0].OnLoss = nuisances{deadGateway}, config.LossContend }, func(s script, owner *host) {
		defer s.begin("terminate for long", s.otherThan(owner))()
		s.awaitQuiet()
		s.suffers("key deleted", owner, outlasts)
	}},
	{"unnoticed dead end", 2, withoutGateway, func(s script, owner *host) { s.suffers("frames filtered", owner, outlasts) }},
	{"unnoticed failure", 3, withFailover, func(s script, owner *host) {
		defer s.begin("agent killed", owner)()
		s.judge.then(fault{}, availability.FailedCheck, owner)
		defer owner.killService(web.Service)()
		time.Sleep(outlasts)
	}},
	{"warning", 3, nil, func(s script, _ *host) {
		defer s.overload(sec)()
		time.Sleep(oneRound)
	}},
	{backToTheLoad, 2, func(s script) { s.preemptFor(s.hosts[0]) }, func(s script, preferred *host) {
		defer load{s.addr, 15 * sec, 2 * sec}.burden(preferred)()
		time.Sleep(3 * time.Minute)
	}},
	{"no local check", 2, withFailover, ownerFailsBesideAnOutsider},
}

// TestLimits shows that the product really has some limits. If it has lost one, remove the excuse.
func TestLimits(t *testing.T) {
	for _, c := range showings {
		t.Run(c.excuse, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, checkedConfig(1), c.hosts)
				if c.prepare != nil {
					c.prepare(s)
				}
				require.Empty(t, s.judged(func() { c.faults(s, s.owner()) }))
				require.Positive(t, s.net.needs.of(c.excuse), "it has needed %v", s.net.needs.count)
			})
		})
	}
}

// TestLimitsOfHooks shows the ways in which no hook ends an ownership.
func TestLimitsOfHooks(t *testing.T) {
	const tooLate = 15 * sec // for the address and the session
	for excuse, end := range map[string]func(script, *host){
		hooksOfKilled: func(s script, h *host) {
			defer s.powerOff(h)()
			time.Sleep(tooLate)
		},
		hooksUnrecorded: func(s script, h *host) {
			s.exitForRestart(h, tooLate)
			s.mu.Lock()
			defer s.mu.Unlock()
			h.drive.file, h.drive.current = nil, false
		},
		hookRemovedUnseen: func(s script, h *host) {
			h.withholdReloads()
			defer s.reconfigure(h, func(c *config.Config) { s.removeVIP(c, s.addr) })()
			s.replace(h, updateJob)
		},
		hooksOfPool: func(s script, h *host) {
			s.exitForRestart(h, 300*ms)
			defer h.killConsulAgent()()
			time.Sleep(2 * sec)
			defer forLong(terminate)(s.cluster, s.on(h))()
			time.Sleep(tooLate)
		},
	} {
		t.Run(excuse, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				cfg := plainConfig(2)
				cfg.Hooks = hooks
				if excuse == hooksOfPool {
					cfg.VIPs[0].Service = "from-a-pool"
				}
				s := newScript(t, seed, cfg, 2)
				s.perform(func() {
					end(s, s.owner())
					time.Sleep(tooLate)
				})
				require.Positive(t, s.net.needs.of(excuse), "it has needed %v", s.net.needs.count)
			})
		})
	}
}
