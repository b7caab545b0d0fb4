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
	"github.com/consul-vip/consul-vip/lease/kv"
)

// inFlappingVariants runs a test with three hosts for each when_none_fit, with one address and with a group of two.
// The addresses require a service.
func inFlappingVariants(t *testing.T, test func(t *testing.T, s script)) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		cfg := checkedConfig(1 + int(seed/2))
		for i := range cfg.VIPs {
			v := &cfg.VIPs[i]
			v.Require, v.WhenNoneFit = []string{web.Name}, []config.WhenNoneFit{config.NoneFitKeep, config.NoneFitRelease}[seed%2]
			if len(cfg.VIPs) > 1 {
				v.Group = "web"
			}
		}
		test(t, newScript(t, seed, cfg, 3))
	})
}

// preemptFor makes all addresses return to a host. Call it before the start.
func (s script) preemptFor(h *host) {
	for i := range s.base.VIPs {
		s.base.VIPs[i].PreemptDelay = config.DefaultPreemptDelay
	}
	s.preferForAll(h)
}

// preferForAll makes a host the preferred one for all addresses.
func (s script) preferForAll(h *host) {
	s.prefer(h)
	for i := range h.config.VIPs {
		h.config.VIPs[i].Priority = h.config.VIPs[0].Priority
	}
}

// hasAll reports whether a host answers for all addresses.
func (s script) hasAll(h *host) bool {
	return !slices.ContainsFunc(s.addrs, func(addr netip.Addr) bool { return s.ownerOf(addr) != h })
}

func TestAddressLeavesADeadServiceWhileAllChecksFlap(t *testing.T) {
	inFlappingVariants(t, func(t *testing.T, s script) {
		require.Empty(t, s.judged(func() {
			s.crashLoop(fault{}, loopCrashes, s.hosts...)
			s.judge.forget()
			owner := s.owner()
			s.judge.then(fault{}, availability.FailedCheck, owner)
			defer owner.killService(web.Service)()
			time.Sleep(1500 * ms)
			assert.False(t, slices.ContainsFunc(s.addrs, s.lacksService), "a client gets no page")
			s.judge.awaitServed()
		}))
	})
}

func TestAddressLeavesADeadServiceWhileAllChecksFlapInAnOutage(t *testing.T) {
	inFlappingVariants(t, func(t *testing.T, s script) {
		for i := range s.base.VIPs {
			s.base.VIPs[i].OnOutage = config.OutageFailover
		}
		s.perform(func() {
			s.crashLoop(fault{}, loopCrashes, s.hosts...)
			defer cutOff(s.hosts...)()
			time.Sleep(s.keepsAfter())
			defer s.owner().killService(web.Service)()
			assert.True(t, eventually(5*sec, func() bool { return !slices.ContainsFunc(s.addrs, s.lacksService) }), "a client gets no page")
		})
	})
}

func TestPreemptWaitsForACrashLoop(t *testing.T) {
	inFlappingVariants(t, func(t *testing.T, s script) {
		preferred := s.hosts[1]
		s.preemptFor(preferred)
		require.Empty(t, s.judged(func() {
			s.crashLoop(fault{}, loopCrashes, preferred)
			moves := s.watchMoves()
			s.crashLoop(fault{}, 5, preferred)
			assert.Zero(t, moves(), "moves to and from a host whose service is in a crash loop")
			assert.True(t, eventually(time.Minute, func() bool { return s.hasAll(preferred) }), "it does not return")
		}))
	})
}

// An operator sends the addresses to a flapping host. They stay there, because flapping alone starts no move.
func TestOperatorMayChooseAFlappingHost(t *testing.T) {
	for name, send := range map[string]func(s script, from, to *host){
		"drain": func(s script, _, to *host) { s.moveTo(to) },
		"move": func(s script, from, to *host) {
			defer s.written(s.keys.Release(s.addr.String()), kv.RequestTo(from.name, to.name))()
			time.Sleep(5 * sec)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFlappingVariants(t, func(t *testing.T, s script) {
				s.perform(func() {
					flapping := s.owner()
					s.crashLoop(fault{}, loopCrashes, flapping)
					moves := s.watchMoves()
					send(s, s.owner(), flapping)
					time.Sleep(10 * sec)
					assert.True(t, s.hasAll(flapping))
					assert.Equal(t, 1, moves())
				})
			})
		})
	}
}
