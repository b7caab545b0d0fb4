package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// pullCable pulls a host's only cable, which also carries Consul.
func (s script) pullCable(h *host) (plug func()) {
	up := linkDown(s.cluster, s.on(h))
	h.consul.Cut(true)
	return func() {
		up()
		h.consul.Heal()
	}
}

// prefer gives a host a better priority. Call it before perform.
func (s script) prefer(h *host) {
	cfg := s.base
	cfg.VIPs = slices.Clone(cfg.VIPs)
	cfg.VIPs[0].Priority--
	h.original, h.config = &cfg, &cfg
}

// TestCablesPulledInTurn pulls the cable of each owner of two, as an acceptance test does. The last failover is as fast as
// the first.
func TestCablesPulledInTurn(t *testing.T) {
	for name, pull := range map[string]func(script, *host) func(){
		"one network":        script.pullCable,
		"Consul has its own": func(s script, h *host) func() { return linkDown(s.cluster, s.on(h)) },
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, []config.Config{shippedConfig(), shippedFailover()}[seed], 2)
				s.perform(func() {
					for i := 0; i < 8 && assert.NotNil(t, s.owner()); i++ {
						gap := s.watchGap(s.addr)
						plug := pull(s, s.owner())
						time.Sleep(3 * sec)
						plug()
						time.Sleep(11 * sec)
						assert.Less(t, gap(), tolerated+100*ms, "pull %d", i)
					}
				})
			})
		})
	}
}

// TestPreemptWaitsForFlappingCable has the preferred host's cable out for 2 s, and in for longer than preempt_delay. The
// address leaves once, and returns when the flapping has ended.
func TestPreemptWaitsForFlappingCable(t *testing.T) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		cfg := []config.Config{shippedConfig(), shippedFailover()}[seed%2]
		cfg.VIPs[0].PreemptDelay = time.Duration(1+seed/2) * sec
		s := newScript(t, seed, cfg, 3)
		preferred := s.hosts[1]
		s.prefer(preferred)
		s.perform(func() {
			moves, gap := s.watchMoves(), s.watchGap(s.addr)
			for range 12 {
				plug := s.pullCable(preferred)
				time.Sleep(2 * sec)
				plug()
				time.Sleep(3 * sec)
			}
			assert.Equal(t, 1, moves())
			assert.Less(t, gap(), tolerated+100*ms)
			assert.True(t, eventually(10*sec, func() bool { return s.owner() == preferred }), "it does not return")
		})
	})
}

// A host whose lock was stolen ranks last for 10 s, even if preempt_delay is shorter.
func TestPreemptWaitsAfterASteal(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		cfg.VIPs[0].PreemptDelay = sec
		s := newScript(t, seed, cfg, 3)
		preferred := s.hosts[1]
		s.prefer(preferred)
		s.perform(func() {
			back := func() bool { return s.owner() == preferred }
			s.stallFor(preferred, tolerated+300*ms)
			time.Sleep(sec)
			assert.False(t, eventually(8*sec, back), "it is back too soon")
			assert.True(t, eventually(5*sec, back), "it does not return")
		})
	})
}

// TestSuccessorThatHasNotWrittenIsChecked transfers the lock to a host that answers on the wire but has just lost Consul,
// and then pulls that host's cable.
func TestSuccessorThatHasNotWrittenIsChecked(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 3)
		s.perform(func() {
			owner := s.owner()
			successor := s.hosts[(s.indexOf(owner)+1)%len(s.hosts)]
			successor.blockServerPort() // the cable's return ends that
			unpin := s.written(s.keys.Pin(s.addr.String()), successor.name)
			time.Sleep(sec)
			unpin()
			time.Sleep(sec)
			assert.Equal(t, kv.RecordHandover, s.ledger.lock(s.keys.Lock(s.addr.String())).Record.State)
			defer s.pullCable(successor)()
			assert.True(t, eventually(tolerated+800*ms, s.ownerHoldsLock), "nobody has stolen the lock")
		})
	})
}

// TestStalledOwnerWithoutGatewayOrHostCheck has four hosts under the lowest cap, which leaves no frames for the host check.
func TestStalledOwnerWithoutGatewayOrHostCheck(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		cfg.MaxARPRate = config.MinARPRate
		s := newScript(t, seed, cfg, 4)
		s.net.gateway.on, s.net.gateway.dead, s.net.router = false, true, ownAddrs{}
		s.perform(func() {
			moves, gap, stalled := s.watchMoves(), s.watchGap(s.addr), s.on(s.owner())
			stalled.draw = 0 // Consul has its own network
			defer hostStalls(s.cluster, stalled)()
			time.Sleep(time.Minute)
			assert.Equal(t, 1, moves())
			assert.Less(t, gap(), 25*sec)
		})
	})
}
