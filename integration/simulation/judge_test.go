package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// TestJudgeAwaitsACappedTransfer has a look fall between the unbind and the transfer that explains it.
func TestJudgeAwaitsACappedTransfer(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := checkedConfig(1)
		cfg.MaxARPRate, cfg.VIPs[0].PreemptDelay = config.MinARPRate, config.DefaultPreemptDelay
		s := newScript(t, seed, cfg, 2)
		require.Empty(t, s.judged(func() {
			owner := s.owner()
			defer s.reconfigure(s.otherThan(owner), func(cfg *config.Config) { cfg.VIPs[0].Priority-- })()
			owner.setFate(func(r simconsul.Request) (fate simconsul.Fate) {
				if r.Path == "/v1/txn" {
					fate.Delay = settleStep - s.log.elapsed()%settleStep
				}
				return fate
			})
			defer owner.setFate(nil)
			time.Sleep(15 * sec)
			assert.Equal(t, s.otherThan(owner), s.owner())
		}))
	})
}

func TestAStandInFollowsItsGroupUntilItNoticesConsul(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := plainConfig(2)
		for i := range cfg.VIPs {
			cfg.VIPs[i].Group, cfg.VIPs[i].OnOutage = "web", config.OutageFailover
		}
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			other := s.otherThan(s.owner())
			followsAfter := func(d time.Duration) bool {
				time.Sleep(d)
				return situation{cluster: s.cluster, addr: s.addrs[1], from: other, now: s.log.elapsed()}.followsGroup()
			}
			s.suffers("agent cut off", other, sec)
			assert.True(t, eventually(30*sec, func() bool { return s.reachesConsul(other) }))
			assert.True(t, followsAfter(500*ms))
			assert.False(t, followsAfter(15*sec))
		})
	})
}

// TestADrainMayKeepAGroupApart forms a group whose only fit host is drained. It takes nothing, and keeps what it has.
func TestADrainMayKeepAGroupApart(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(2), 2)
		s.perform(func() {
			fit, unfit := s.owner(), s.otherThan(s.owner())
			defer unfit.killService(web.Service)()
			time.Sleep(5 * sec)
			defer s.begin("drain", fit)()
			time.Sleep(sec)
			for _, h := range s.hosts {
				defer s.reconfigure(h, func(cfg *config.Config) { join(cfg, 0, "web"); join(cfg, 1, "web") })()
			}
			time.Sleep(5 * sec)
			for i, owner := range []*host{fit, unfit} {
				assert.True(t, owner == s.ownerOf(s.addrs[i]))
				assert.Empty(t, s.apart(s.addrs[i], owner, s.wanted(s.addrs[i])))
			}
		})
	})
}

func TestAnOwnerThatHasTransferredItsLockIsOwedNothing(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 2)
		s.perform(func() {
			owner, next := s.owner(), s.otherThan(s.owner())
			assert.NotNil(t, s.rightTo(s.addr))
			assert.NoError(t, s.consul.Put(s.keys.Pin(s.addr.String()), next.name))
			for began := time.Now(); s.holderOf(s.addr) != next && time.Since(began) < sec; {
				time.Sleep(10 * time.Microsecond)
			}
			assert.True(t, owner == s.owner(), "it still serves")
			assert.True(t, s.rightTo(s.addr) == nil)
		})
	})
}

func TestARemoteMemberMayKeepWhatIsPinnedToAnUnfitHost(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := checkedConfig(1)
		cfg.VIPs[0].WhenNoneFit = config.NoneFitRelease
		s := newScript(t, seed, cfg, 2)
		s.arrange(layout{remote: true}, s.rand)
		s.perform(func() {
			for _, h := range s.hosts {
				defer h.killService(web.Service)()
			}
			time.Sleep(5 * sec)
			wrongWithPin := func(node string) string {
				assert.NoError(t, s.consul.Put(s.keys.Pin(s.addr.String()), node))
				return s.wrongOwner(s.addr, s.readKeys().Members)
			}
			assert.Empty(t, wrongWithPin(s.hosts[0].name))
			assert.Contains(t, wrongWithPin(kv.Nobody), "nobody may have")
		})
	})
}

func TestOnlyAConflictMayNameTheHostOfAnotherProgram(t *testing.T) {
	follows := func(c cause.Cause, to string) bool {
		claimed := track{periods: []period{{bound: []string{"h3"}, foreign: []string{"h1"}}}}
		return claimed.follow(history.Event{To: to, Cause: c}, 0)
	}
	assert.True(t, follows(cause.Conflict, "h1"))
	assert.False(t, follows(cause.Conflict, "h2"))
	assert.False(t, follows(cause.DeadHost, "h1"))
}

// The owner hands the address to a standby that has just lost Consul, as a preemption may. The standby then serves it
// before an operator takes it down, and cannot learn of that.
func TestCutOffStandbyThatServesAlreadyBringsNothingUp(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := shippedFailover()
		cfg.VIPs[0].PreemptDelay = config.DefaultPreemptDelay
		s := newScript(t, seed, cfg, 2)
		s.theme = outageFaults
		s.perform(func() {
			owner := s.owner()
			standby := s.standbysOf(owner)[0]
			undrain := make(chan func(), 1)
			time.AfterFunc(100*ms, func() { undrain <- drain(s.cluster, s.on(owner)) })
			outageForStandby(s.cluster, s.on(standby))
			assert.True(t, s.has(standby), "the standby serves the address")
			(<-undrain)()
		})
	})
}
