package simulation

// Hosts that boot without Consul, and whose saved keys differ.

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// shutDown stops the agent of a host, and then the host. That stays off until boot is called, also after a power cut.
func (s script) shutDown(h *host) (boot func()) {
	s.mu.Lock()
	h.stopForGood()
	s.mu.Unlock()
	time.Sleep(5 * sec)
	return s.powerOff(h)
}

// TestOffersOfAForgottenHost has the only fit host return after a power cut. Members that were restarted in its absence veto
// its bids. An owner that still knows the host cannot foresee that, and gives way once.
func TestOffersOfAForgottenHost(t *testing.T) {
	for name, ownerForgets := range map[string]bool{"by all": true, "by a standby": false} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, checkedFailover(), 3)
				s.perform(func() {
					old, owner, standby := s.hosts[0], s.hosts[1], s.hosts[2]
					bootOld := s.shutDown(old)
					if ownerForgets {
						s.replace(owner, terminate)
					}
					s.replace(standby, terminate)
					time.Sleep(10 * sec)
					bootStandby := s.shutDown(standby)
					defer owner.killService(web.Service)()
					defer standby.killService(web.Service)()
					defer s.cutPower(s.hosts...)()
					time.Sleep(20 * sec)
					bootStandby()
					time.Sleep(5 * sec)
					assert.True(t, s.has(owner))
					bootOld()
					if !ownerForgets {
						time.Sleep(10 * sec)
					}
					defer s.watchAll()()
					time.Sleep(25 * sec)
				})
			})
		})
	}
}

// TestStandInWithStaleKeys has a host boot first that was off while an operator changed the pin. The newer keys count.
func TestStandInWithStaleKeys(t *testing.T) {
	for name, tt := range map[string]struct{ pin, owner string }{
		"taken down":          {kv.Nobody, ""},
		"pinned to a member":  {"h2", "h2"},
		"pinned to no member": {"h9", "h1"},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, shippedFailover(), 2)
				s.perform(func() {
					old, informed := s.hosts[0], s.hosts[1]
					bootOld := s.powerOff(old)
					time.Sleep(20 * sec)
					defer s.written(s.keys.Pin(s.addr.String()), tt.pin)()
					time.Sleep(3 * sec)
					defer waysToLoseConsul["no servers"](s)()
					bootInformed := s.powerOff(informed)
					bootOld()
					assert.True(t, eventually(20*sec, func() bool { return s.has(old) }))
					bootInformed()
					time.Sleep(4 * sec)
					assert.False(t, eventually(30*sec, func() bool { return s.owner() != s.named(tt.owner) }))
				})
			})
		})
	}
}

func TestStalePinStopsNoStandIn(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			unpin := s.written(s.keys.Pin(s.addr.String()), kv.Nobody)
			time.Sleep(3 * sec)
			boot := s.shutDown(s.hosts[0])
			unpin()
			time.Sleep(5 * sec)
			defer s.cutPower(s.hosts...)()
			time.Sleep(20 * sec)
			defer s.watchAll()()
			boot()
			time.Sleep(20 * sec)
		})
	})
}
