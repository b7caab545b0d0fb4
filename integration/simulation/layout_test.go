package simulation

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// withRoutedAddress runs a script in each family. All hosts are in one subnet, and the address is in none of theirs.
func withRoutedAddress(t *testing.T, cfg config.Config, faults func(s script, owner *host)) {
	for family, addr := range map[string]netip.Addr{"IPv4": newOwnAddrs(100).v4, "IPv6": newOwnAddrs(100).v6} {
		t.Run(family, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				cfg.VIPs[0].Prefix = netip.PrefixFrom(addr, addr.BitLen())
				s := newScript(t, seed, cfg, 3)
				s.arrange(layout{routed: true}, s.rand)
				s.perform(func() { faults(s, s.owner()) })
			})
		})
	}
}

// giveFixedAddress gives one host an address of its own in the routed block.
func (s script) giveFixedAddress(h *host) {
	s.locked(func() {
		h.kernel.fixed = true
		h.kernel.report(event{identity: true})
	})
	time.Sleep(5 * sec)
}

func TestRoutedAddressLeavesAnUnfitOwner(t *testing.T) {
	cfg := shippedConfig()
	cfg.Checks = []config.Check{web}
	cfg.VIPs[0].Require, cfg.VIPs[0].WhenNoneFit = []string{web.Name}, config.NoneFitKeep
	withRoutedAddress(t, cfg, func(s script, owner *host) {
		s.giveFixedAddress(owner)
		defer owner.killService(web.Service)()
		time.Sleep(2 * sec)
		assert.True(s.t, s.ownerHoldsLock() && s.owner() != owner, "the address has not moved")
	})
}

func TestRoutedAddressFailsOverInAnOutage(t *testing.T) {
	withRoutedAddress(t, shippedFailover(), func(s script, owner *host) {
		s.giveFixedAddress(owner)
		s.consul.StopServers(10 * sec)
		s.replacedWithin(tolerated + 300*ms)()
	})
}

func TestFixedAddressOfAStandbyMovesNothing(t *testing.T) {
	withRoutedAddress(t, shippedConfig(), func(s script, owner *host) {
		moves := s.watchMoves()
		s.giveFixedAddress(s.otherThan(owner))
		assert.Zero(s.t, moves())
	})
}

// With a fourth share of this cap, the hosts would probe in rotation, and only Consul would notice the death.
func TestIdleAgentsTakeNoShareOfTheCap(t *testing.T) {
	for _, idle := range []int{0, 1, 9} {
		t.Run(fmt.Sprint(idle, " idle"), func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				cfg := shippedConfig()
				cfg.MaxARPRate = 15
				s := newScript(t, seed, cfg, 3)
				s.arrange(layout{idle: idle}, s.rand)
				s.perform(func() {
					time.Sleep(20 * sec) // the first announcements are over
					assert.Len(t, s.readKeys().Members, 3+idle)
					s.replacedWithin(5 * sec)()
				})
			})
		})
	}
}

// A remote member cannot hear the previous owner, so its proof must not count for the host to which it hands the address back.
// That host's own broadcast probes do not help if the switch drops them, or if the cap lets it bind without any.
func TestAddressReturnsFromAnotherSegment(t *testing.T) {
	for name, tt := range map[string]struct {
		suppression suppression
		maxARPRate  int
		away        time.Duration
		stops       bool
	}{
		"at once":             {suppression: dropsProbes},
		"after dead_man":      {suppression: dropsProbes, away: 10 * sec},
		"with max_arp_rate":   {maxARPRate: 40, away: 10 * sec},
		"the member has left": {away: 10 * sec, stops: true},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				cfg := shippedConfig()
				cfg.MaxARPRate, cfg.VIPs[0].OnOutage = tt.maxARPRate, outageModes[seed]
				s := newScript(t, seed, cfg, 2)
				s.behind(tt.suppression).arrange(layout{remote: true}, s.rand)
				s.perform(func() {
					owner, standby, remote := s.owner(), s.otherThan(s.owner()), s.elsewhere[0]
					undrain := drain(s.cluster, s.on(standby))
					defer cutOff(owner)()
					assert.True(t, eventually(20*sec, func() bool { return s.has(remote) }), "the remote member has not taken over")
					time.Sleep(tt.away)
					if tt.stops {
						s.mu.Lock()
						remote.stopForGood()
						s.mu.Unlock()
						time.Sleep(sec)
					}
					undrain()
					s.neverTwo(30 * sec)
					assert.True(t, s.owner() == standby, "the address has not come back")
				}, exitLost)
			})
		})
	}
}

// To a remote member, a killed process is as silent as a dead host.
func TestHistoryOfARemoteMember(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(1), 2)
		s.arrange(layout{remote: true}, s.rand)
		s.perform(func() {
			owner, events := s.owner(), s.watchHistory()
			defer drain(s.cluster, s.on(s.otherThan(owner)))()
			defer forLong(kill)(s.cluster, s.on(owner))()
			time.Sleep(10 * sec)
			assert.Equal(t, []string{owner.name + ">h3 dead-host"}, events())
		})
	})
}
