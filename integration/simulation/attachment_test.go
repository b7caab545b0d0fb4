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

// provider is the service without which a host's hook cannot attach the first address.
const provider = "provider"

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

// unboundConfig has addresses with bind = false, which form a group if there are several. The diary hook runs after the hook that
// attaches the first address, and fails or hangs at random.
func unboundConfig(addresses int) config.Config {
	cfg := plainConfig(addresses)
	for i := range cfg.VIPs {
		v := &cfg.VIPs[i]
		v.Unbound = true
		v.Interface = ""
		v.HostCheck.Misses = 0
		if addresses > 1 {
			v.Group = "web"
		}
	}
	cfg.Hooks = slices.Concat([]config.Hook{{
		Name: "attach", On: []config.HookEvent{config.HookAcquired}, Command: []string{probeProgram, provider},
		Timeout: config.DefaultHookTimeout, VIPs: []netip.Addr{cfg.VIPs[0].Addr()},
	}}, hooks)
	return cfg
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
	for began := time.Now(); time.Since(began) < d; time.Sleep(500 * ms) { // a host needs 3 s for its three tries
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
	repair = preferred.killService(provider)
	defer s.send(s.hosts[1])()
	assert.True(s.t, eventually(time.Minute, func() bool { return s.readKeys().WhyWarning(s.addr.String(), preferred.name) != "" }), "no warning")
	assert.True(s.t, eventually(time.Minute, func() bool { return slices.ContainsFunc(s.hosts[1:], s.attachedTo) }), "it stays")
	return repair
}

func TestPreemptWaitsForAHostThatCannotAttach(t *testing.T) {
	onUnboundSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			repair := s.failAtPreferred()
			assert.Empty(t, s.holdersDuring(9*time.Minute))
			assert.Len(t, s.holdersDuring(3*time.Minute), 2, "there and back")
			repair()
			assert.Empty(t, s.holdersDuring(17*time.Minute), "the second warning is twice as long")
			assert.True(t, eventually(3*time.Minute, func() bool { return s.attachedTo(s.hosts[0]) }), "it does not return")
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

// roundOfTries is enough time for three hosts to try in turn, although the diary hook may hang for 5 s at each event. It is shorter than a
// warning.
const roundOfTries = 50 * sec

func TestHostsTryEverMoreRarelyWhileTheProviderIsDown(t *testing.T) {
	onUnboundSites(t, func(t *testing.T, s script) {
		s.perform(func() {
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(s.hosts[0]) }))
			repair := eachOf(s.hosts, func(h *host) func() { return h.killService(provider) })
			defer s.send(s.hosts[1])()
			assert.ElementsMatch(t, []string{s.hosts[0].name, s.hosts[1].name, s.hosts[2].name}, s.holdersDuring(roundOfTries))
			moves := len(s.holdersDuring(5 * time.Minute))
			assert.Greater(t, moves, len(s.hosts), "a round after one minute, and another after two more")
			assert.LessOrEqual(t, moves, 2*len(s.hosts))
			last := s.named(s.holder())
			repair()
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(last) }), "the last host has not kept trying")
			assert.True(t, eventually(11*time.Minute, func() bool { return s.attachedTo(s.hosts[0]) }), "it does not return")
			time.Sleep(10 * time.Minute) // until all warnings have ended
		})
	})
}

// The provider fails for some seconds, so the lock passes the healthy hosts, and reaches a host whose hook is broken for good.
func TestLockLeavesABrokenHostSoon(t *testing.T) {
	story := func(t *testing.T, s script) {
		healthy := s.hosts[:2]
		broken := s.hosts[2]
		s.preferForAll(healthy[0]) // so that it tries before the broken host
		s.perform(func() {
			assert.True(t, eventually(time.Minute, func() bool { return s.attachedTo(healthy[0]) }))
			repairBroken := broken.killService(provider)
			repair := eachOf(healthy, func(h *host) func() { return h.killService(provider) })
			defer s.send(healthy[1])()
			assert.Equal(t, []string{healthy[1].name, healthy[0].name, broken.name}, s.holdersDuring(roundOfTries))
			repair()
			assert.True(t, eventually(time.Minute, func() bool { return slices.ContainsFunc(healthy, s.attachedTo) }), "it stays on the broken host")
			repairBroken()
			time.Sleep(10 * time.Minute) // until all warnings have ended
		})
	}
	t.Run("without preempt", func(t *testing.T) { onEqualUnboundSites(t, story) })
	t.Run("with preempt", func(t *testing.T) { onUnboundSites(t, story) })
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
			repair := eachOf(s.hosts, func(h *host) func() { return h.killService(provider) })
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
			repair := first.killService(provider)
			for _, end := range []func(*cluster, fault) func(){restart, killAndStart} {
				s.replace(first, end)
				assert.Empty(t, s.holdersDuring(time.Minute))
				assert.True(t, s.attachedTo(first))
				assert.NotEmpty(t, s.readKeys().WhyFailing(s.addr.String()))
			}
			repair()

			second := s.hosts[1]
			repair = second.killService(provider)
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
