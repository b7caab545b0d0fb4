package simulation

import (
	"net/netip"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// checkedFailover is shippedFailover for an address that requires the service web.
func checkedFailover() config.Config { return requiring(shippedFailover(), web) }

// standbys returns the hosts that do not answer for the address.
func (s script) standbys() []*host {
	owner := s.owner()
	return s.hostsWhere(func(h *host) bool { return h != owner })
}

// has reports whether a host's kernel has the address.
func (s script) has(h *host) (has bool) {
	s.locked(func() { has = h.kernel.answers(s.addr) })
	return has
}

// TestOnlyFitHostKeepsTheAddressWithoutConsul gives the lock to a host whose check fails.
func TestOnlyFitHostKeepsTheAddressWithoutConsul(t *testing.T) {
	for name, lose := range map[string]func(*host) (regain func()){
		"its agent dies":   (*host).killConsulAgent,
		"its agent leaves": func(h *host) func() { h.consul.Leave(); return h.consul.Start },
		"it is cut off":    func(h *host) func() { return cutOff(h) },
		"the port is shut": (*host).blockServerPort,
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, checkedFailover(), 3)
				s.perform(func() {
					for _, h := range s.standbys() {
						defer h.killService(web.Service)()
					}
					time.Sleep(5 * sec)
					moves, gap := s.watchMoves(), s.watchGap(s.addr)
					regain := lose(s.owner())
					time.Sleep(90 * sec)
					regain()
					assert.True(t, eventually(resumesWithin, s.ownerHoldsLock))
					assert.Zero(t, moves())
					assert.Zero(t, gap())
				})
			})
		})
	}
}

// TestRestartOfTheOwnersConsulAgent stops the agent gracefully, which ends the session at once.
func TestRestartOfTheOwnersConsulAgent(t *testing.T) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			owner, moves, gap := s.owner(), s.watchMoves(), s.watchGap(s.addr)
			owner.consul.Leave()
			time.Sleep(200*ms + time.Duration(seed)*2*sec)
			owner.consul.Start()
			time.Sleep(resumesWithin)
			assert.True(t, s.ownerHoldsLock())
			assert.Zero(t, moves())
			assert.Zero(t, gap())
		})
	})
}

// The requests of a service check time out while the owner's Consul agent stalls. That says nothing of the service.
func TestStallOfTheOwnersConsulAgent(t *testing.T) {
	inScripts(t, requiring(shippedConfig(), web), func(s script, owner *host) {
		moves := s.watchMoves()
		owner.consul.Freeze()
		time.Sleep(2 * sec)
		owner.consul.Thaw()
		time.Sleep(20 * sec)
		assert.Zero(s.t, moves(), "a healthy address has moved")
	})
}

// TestHealedSplit lets a host stand in for 15 s in a room without Consul.
func TestHealedSplit(t *testing.T) {
	acquired := regexp.MustCompile(`(h\d+)\S* +hook: acquired`)
	for name, tt := range map[string]struct {
		election, unfit bool
		farStays        bool
	}{
		"Consul is well":                  {},
		"Consul holds an election":        {election: true},
		"only the far host is fit by now": {unfit: true, farStays: true},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 3, func(t *testing.T, seed uint64) {
				cfg := checkedFailover()
				cfg.Hooks = hooks
				s := newScript(t, seed, cfg, 3)
				s.perform(func() {
					near, far := s.owner(), s.standbys()[seed%2]
					heal := s.cutLine(rooms{far: []*host{far}, farGateway: true, farServer: tt.election})
					time.Sleep(12 * sec)
					for _, h := range s.hostsWhere(func(h *host) bool { return tt.unfit && h != far }) {
						defer h.killService(web.Service)()
					}
					time.Sleep(3*sec + time.Duration(seed)*300*ms)
					assert.True(t, s.has(near) && s.has(far), "each room should have an owner")
					gap := s.watchGap(s.addr)
					heal()
					time.Sleep(resumesWithin)

					want := map[bool]*host{false: near, true: far}[tt.farStays]
					assert.True(t, s.owner() == want && s.ownerHoldsLock(), "%s should have the address and its lock", want.name)
					assert.Zero(t, gap())
					ran := acquired.FindAllStringSubmatch(s.log.String(), -1)
					if assert.NotEmpty(t, ran) {
						assert.Equal(t, want.name, ran[len(ran)-1][1], "the host whose acquired hook ran last")
					}
				})
			})
		})
	}
}

// TestNoOfferWithoutAnOwnAddress fails the owner's check for a moment during an outage. No other host could bid.
func TestNoOfferWithoutAnOwnAddress(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedFailover(), 3)
		for _, h := range s.hosts {
			h.kernel.own.v4 = netip.Addr{}
		}
		s.perform(func() {
			gap := s.watchGap(s.addr)
			assert.Contains(t, string(s.consul.Get(s.keys.Member(s.owner().name)).Value), `"failover_off":"eth0 has no IPv4 address of its own"`)
			s.consul.StopServers(25 * sec)
			time.Sleep(5 * sec)
			revive := s.owner().killService(web.Service)
			time.Sleep(5 * sec)
			revive()
			time.Sleep(30 * sec)
			assert.Zero(t, gap())
		})
	})
}

// TestBidsWithoutAWitnessBackOff lets the gateway die with the owner during an outage, and return a minute later.
func TestBidsWithoutAWitnessBackOff(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			s.consul.StopServers(90 * sec)
			time.Sleep(15 * sec)
			defer s.powerOff(s.owner())()
			s.locked(func() { s.net.gateway.on = false })
			time.Sleep(20 * sec)
			const counted = 40
			frames := 0
			counter := s.net.sent.watch(func(f *frame) bool {
				if !f.isPing() {
					frames++
				}
				return false
			})
			time.Sleep(counted * sec)
			counter.stop()
			t.Logf("%d frames of ARP a second", frames/counted)
			assert.Less(t, frames/counted, 80)
			s.locked(func() { s.net.gateway.on = true })
			assert.True(t, eventually(6*sec, func() bool { return s.owner() != nil }), "nobody takes over when the gateway is back")
		})
	})
}
