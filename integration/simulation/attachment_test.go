package simulation

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// onUnboundSites is onEqualUnboundSites with preempt, and the first host is preferred.
func onUnboundSites(t *testing.T, test func(*testing.T, script)) {
	onEqualUnboundSites(t, func(t *testing.T, s script) {
		s.preemptFor(s.hosts[0])
		test(t, s)
	})
}

// onEqualUnboundSites runs a test with three hosts and bind = false, for one address and for a group of two.
func onEqualUnboundSites(t *testing.T, test func(*testing.T, script)) {
	inVariants(t, 2, func(t *testing.T, seed uint64) { test(t, newScript(t, seed, unboundConfig(1+int(seed)), 3)) })
}

// unboundConfig has addresses with bind = false, which form a group if there are several. The diary hook comes before the hook that
// attaches them, and fails or hangs at random.
func unboundConfig(addresses int) config.Config {
	cfg := plainConfig(addresses)
	cfg.Hooks = hooks
	for i := range cfg.VIPs {
		if addresses > 1 {
			cfg.VIPs[i].Group = "web"
		}
	}
	moveToCloud(&cfg, addressesOf(cfg)...)
	return cfg
}

func addressesOf(cfg config.Config) (addrs []netip.Addr) {
	for _, v := range cfg.VIPs {
		addrs = append(addrs, v.Addr())
	}
	return addrs
}

// holder returns the node that holds the first address's lock.
func (s script) holder() string {
	_, node := s.readKeys().Owner(s.addr.String())
	return node
}

// attachedTo reports whether a host holds all locks, and has attached the first address.
func (s script) attachedTo(h *host) bool {
	keys := s.readKeys()
	return !keys.Attaching(s.addr.String()) && !slices.ContainsFunc(s.addrs, func(addr netip.Addr) bool { return keys.ServedBy(addr.String()) != h.name })
}

// holdersDuring returns the nodes that get the first address's lock within a time, in order.
func (s script) holdersDuring(d time.Duration) []string {
	nodes := []string{s.holder()}
	for began := time.Now(); time.Since(began) < d; time.Sleep(500 * ms) {
		nodes = append(nodes, s.holder())
	}
	return slices.Compact(nodes)[1:]
}

// send asks the holder to move the first address to a host.
func (s script) send(to *host) (withdraw func()) {
	return s.written(s.keys.Release(s.addr.String()), kv.RequestTo(s.holder(), to.name))
}

// failAtPreferred lets the address return to the preferred host, which cannot attach it any more, and waits until it works elsewhere.
func (s script) failAtPreferred() (repair func()) {
	preferred := s.hosts[0]
	assert.True(s.t, eventually(time.Minute, func() bool { return s.attachedTo(preferred) }))
	repair = preferred.breakHook()
	defer s.send(s.hosts[1])()
	assert.True(s.t, eventually(time.Minute, func() bool { return s.readKeys().WhyWarning(s.addr.String(), preferred.name) != "" }), "no warning")
	assert.True(s.t, eventually(time.Minute, func() bool { return slices.ContainsFunc(s.hosts[1:], s.attachedTo) }), "it stays")
	return repair
}

func TestPreemptWaitsForAHostThatCannotAttach(t *testing.T) {
	onUnboundSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			repair := s.failAtPreferred()
			assert.Empty(t, s.holdersDuring(59*time.Minute))
			repair()
			assert.True(t, eventually(2*time.Minute, func() bool { return s.attachedTo(s.hosts[0]) }), "it does not return")
		})
	})
}

func TestAReleaseReachesAHostThatHasGivenUp(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, unboundConfig(1+int(seed)), 2)
		s.preemptFor(s.hosts[0])
		s.perform(func() {
			s.failAtPreferred()()
			defer s.written(s.keys.Release(s.addr.String()), s.holder())()
			assert.True(t, eventually(30*sec, func() bool { return s.attachedTo(s.hosts[0]) }), "it does not move")
		})
	})
}

func TestARepairedHookIsTriedOnRequest(t *testing.T) {
	onUnboundSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			s.failAtPreferred()()
			defer s.send(s.hosts[0])()
			assert.True(t, eventually(30*sec, func() bool { return s.attachedTo(s.hosts[0]) }), "it does not move")
			assert.Empty(t, s.holdersDuring(time.Minute))
		})
	})
}

// longestShortTurn allows for the diary hook, which may hang for 5 s between two retries, and at the handover.
const longestShortTurn = 40 * sec

// nextHolder waits until the first address's lock has moved, and returns the new holder, and how long that took.
func (s script) nextHolder() (*host, time.Duration) {
	before, began := s.holder(), time.Now()
	assert.True(s.t, eventually(10*time.Minute, func() bool { return s.holder() != before }), "it stays on %s", before)
	return s.named(s.holder()), time.Since(began)
}

// forgetTurns restarts all agents, which ends their warnings.
func (s script) forgetTurns() {
	for _, h := range s.hosts {
		s.replace(h, restart)
	}
}

func TestHostsTakeTurnsWhileTheProviderIsDown(t *testing.T) {
	onEqualUnboundSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			first := s.named(s.holder())
			repair := eachOf(s.hosts, (*host).breakHook)
			defer s.send(s.otherThan(first))()
			holder, _ := s.nextHolder()
			var round []*host
			for turn := range 11 * len(s.hosts) {
				if turn < len(s.hosts) {
					assert.NotContains(t, round, holder, "a host that has not failed goes first")
					round = append(round, holder)
				}
				assert.Equal(t, round[turn%len(s.hosts)].name, holder.name, "turn %d", turn)
				var took time.Duration
				holder, took = s.nextHolder()
				if turn < 10*len(s.hosts) {
					assert.True(t, took > shortTurn-sec && took < longestShortTurn, "turn %d takes %s", turn, took)
				} else {
					assert.True(t, took > 5*time.Minute-sec && took < 6*time.Minute, "turn %d takes %s", turn, took)
				}
			}
			repair()
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(holder) }))
			s.forgetTurns()
		})
	})
}

// The provider fails until each host has had a turn, and then the hooks of all hosts but one are broken for good.
func TestTheTurnsReachTheOnlyHostThatCanAttach(t *testing.T) {
	story := func(t *testing.T, s script) {
		s.perform(func() {
			healthy := s.hosts[2]
			repairOthers := eachOf(s.hosts[:2], (*host).breakHook)
			repair := healthy.breakHook()
			defer s.send(s.otherThan(s.named(s.holder())))()
			time.Sleep(3 * longestShortTurn)
			assert.True(t, eventually(3*longestShortTurn, func() bool { return s.holder() == healthy.name }), "it gets no turn")
			s.nextHolder()
			repair()
			assert.True(t, eventually(2*longestShortTurn, func() bool { return s.attachedTo(healthy) }), "it stays on the broken hosts")
			assert.Empty(t, s.holdersDuring(5*time.Minute))
			repairOthers()
			s.forgetTurns()
		})
	}
	t.Run("without preempt", func(t *testing.T) { onEqualUnboundSites(t, story) })
	t.Run("with preempt", func(t *testing.T) { onUnboundSites(t, story) })
}

// Clients reach the other address, and might not on the next host.
func TestAGroupStaysIfOnlyAPartFails(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := plainConfig(2)
		cfg.VIPs[0].Group, cfg.VIPs[1].Group = "web", "web"
		cfg.VIPs[1].Unbound = true
		moveToCloud(&cfg, cfg.VIPs[0].Addr())
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			broken := s.otherThan(s.named(s.holder()))
			repair := broken.breakHook()
			defer s.send(broken)()
			assert.Equal(t, []string{broken.name}, s.holdersDuring(2*time.Minute))
			assert.Equal(t, kv.Unattached, s.readKeys().FailingMeans(s.addr.String()).Kind)
			repair()
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(broken) }))
		})
	})
}

// A bound address works on any host, so it is no reason to stay. It is the group's first address, or its last.
func TestAGroupWithABoundAddressLeavesABrokenHook(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := plainConfig(2)
		cfg.VIPs[0].Group, cfg.VIPs[1].Group = "web", "web"
		moveToCloud(&cfg, cfg.VIPs[seed].Addr())
		s := newScript(t, seed, cfg, 3)
		s.addr = cfg.VIPs[seed].Addr()
		s.preemptFor(s.hosts[0])
		s.perform(func() {
			repair := s.failAtPreferred()
			assert.Empty(t, s.holdersDuring(time.Minute))
			repair()
			defer s.send(s.hosts[0])()
			assert.True(t, eventually(30*sec, func() bool { return s.attachedTo(s.hosts[0]) }), "it does not return")
		})
	})
}

// Consul calls the first host's dead service only a warning, and the provider fails while the address leaves that host.
func TestAFailingHookSendsNoAddressBackToADeadService(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := unboundConfig(1 + int(seed))
		cfg.Checks = shipped.Checks
		for i := range cfg.VIPs {
			cfg.VIPs[i].Require = []string{"web"}
		}
		s := newScript(t, seed, cfg, 2)
		dead := s.hosts[0]
		healthy := s.hosts[1]
		s.preemptFor(dead)
		s.perform(func() {
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(dead) }))
			repair := eachOf(s.hosts, (*host).breakHook)
			pass := dead.warn()
			assert.Equal(t, []string{healthy.name}, s.holdersDuring(3*time.Minute))
			repair()
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(healthy) }))
			pass()
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(dead) }), "it does not return")
		})
	})
}

func TestARestartMovesOnlyAnAddressThatWasNeverAttached(t *testing.T) {
	onUnboundSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			first := s.hosts[0]
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(first) }))
			repair := first.breakHook()
			for _, end := range []func(*cluster, fault) func(){restart, killAndStart} {
				s.replace(first, end)
				assert.Empty(t, s.holdersDuring(time.Minute))
				assert.True(t, s.attachedTo(first))
				assert.NotEmpty(t, s.readKeys().WhyFailing(s.addr.String()))
			}
			repair()

			second := s.hosts[1]
			repair = second.breakHook()
			unpin := s.written(s.keys.Pin(s.addr.String()), second.name)
			time.Sleep(30 * sec)
			s.replace(second, restart)
			time.Sleep(30 * sec)
			assert.NotEmpty(t, s.readKeys().WhyWarning(s.addr.String(), second.name))
			repair()
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(second) }))
			unpin()
		})
	})
}
