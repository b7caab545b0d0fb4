package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// TestUnknownMember shows the ways in which a host binds beside one that it does not know. A switch that floods prevents all.
func TestUnknownMember(t *testing.T) {
	for name, faults := range map[string]func(s script, first, second *host){
		"the saved state is older than the owner": func(s script, owner, standby *host) { s.startUnaware(standby, owner, 10*sec) },
		"the owner has joined since the host lost Consul": func(s script, owner, standby *host) {
			join := s.stopProcess(owner)
			s.stopProcess(standby)()
			time.Sleep(5 * sec)
			plug := linkDown(s.cluster, s.on(standby))
			time.Sleep(3 * sec)
			defer cutOff(standby)()
			join()
			eventually(time.Minute, func() bool { return s.owner() == owner })
			plug()
			time.Sleep(10 * sec)
		},
		"the holder has never seen the stand-in's key": func(s script, holder, standIn *host) {
			startStandIn, startHolder := s.stopProcess(standIn), s.stopProcess(holder)
			defer cutOff(standIn)()
			startStandIn()
			eventually(10*sec, func() bool { return s.owner() == standIn })
			defer forLong(kill)(s.cluster, s.on(standIn))() // or a signal might come in time
			startHolder()
			time.Sleep(10 * sec)
		},
	} {
		for does, kind := range map[string]suppression{"floods": floods, "drops": dropsProbes} {
			t.Run(name+", the switch "+does, func(t *testing.T) {
				inVariants(t, 1, func(t *testing.T, seed uint64) {
					s := newScript(t, seed, shippedFailover(), 2)
					s.behind(kind)
					s.perform(func() { faults(s, s.owner(), s.otherThan(s.owner())) })
					require.Equal(t, kind == dropsProbes, s.net.needs.of(unknownMember) > 0)
				})
			})
		}
	}
}

// A new process finds neither the keeper's record nor its member key, as after an old snapshot was restored.
func TestUnknownKeeper(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := shippedKeep()
		s := newScript(t, seed, cfg, 2)
		s.behind(dropsProbes)
		s.perform(func() {
			keeper := s.owner()
			start := s.stopProcess(s.otherThan(keeper))
			defer cutOff(keeper)()
			time.Sleep(cfg.Consul.SessionTTL)
			keyDeleted(s.cluster, fault{})
			assert.NoError(t, s.consul.Delete(s.keys.Member(keeper.name)))
			start()
			time.Sleep(10 * sec)
		})
		require.Positive(t, s.net.needs.of(unknownMember))
	})
}

// The script plays a faulty agent, which binds the address beside an owner that it knows.
func TestKnownMemberHasNoExcuse(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 2)
		s.behind(dropsProbes)
		violations := s.attempt(func() {
			standby := s.otherThan(s.owner())
			s.locked(func() { standby.kernel.set(s.addr, sec) })
		})
		require.Contains(t, violations, "two hosts answer")
		require.Zero(t, s.net.needs.of(unknownMember))
	})
}

// The two never hear each other, so only Consul ends this. The judge must not wait for it without a limit.
func TestUnknownMemberHasABound(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(1), 2)
		withFailover(s)
		s.behind(dropsProbes)
		violations := s.attempt(func() { s.startUnaware(s.otherThan(s.owner()), s.owner(), config.DefaultSessionTTL+15*sec) })
		require.Contains(t, violations, "two hosts answer")
		require.Positive(t, s.net.needs.of(unknownMember))
	})
}

// startUnaware runs a standby without Consul for a time, from a saved state that lacks the owner.
func (s script) startUnaware(standby, owner *host, d time.Duration) {
	join := s.stopProcess(owner)
	s.stopProcess(standby)()
	time.Sleep(5 * sec)
	start := s.stopProcess(standby)
	join()
	time.Sleep(5 * sec)
	defer cutOff(standby)()
	start()
	time.Sleep(d)
}

// stopProcess stops a host's process, which deletes its member key, until start is called.
func (s script) stopProcess(h *host) (start func()) {
	defer time.Sleep(s.stopWithin())
	return forLong(terminate)(s.cluster, s.on(h))
}
