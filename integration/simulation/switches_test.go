package simulation

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// behindEachSwitch runs a script on three hosts with on_outage = "failover", behind each kind of switch and in each family.
func behindEachSwitch(t *testing.T, test func(*testing.T, script)) {
	for name, kind := range map[string]suppression{"floods": floods, "drops": dropsProbes, "answers": answersProbes, "filters": filtersSources} {
		for family, addr := range map[string]netip.Addr{"IPv4": newOwnAddrs(50).v4, "IPv6": newOwnAddrs(50).v6} {
			t.Run(name+" "+family, func(t *testing.T) {
				inVariants(t, 2, func(t *testing.T, seed uint64) {
					cfg := shippedFailover()
					cfg.VIPs[0].Prefix = netip.PrefixFrom(addr, addr.BitLen())
					s := newScript(t, seed, cfg, 3)
					s.behind(kind)
					s.perform(func() { test(t, s) })
				})
			})
		}
	}
}

// TestSwitchAndDeathsDuringAnOutage lets two owners die in turn. The last stand-in gets the lock.
func TestSwitchAndDeathsDuringAnOutage(t *testing.T) {
	behindEachSwitch(t, func(t *testing.T, s script) {
		s.consul.StopServers(50 * sec)
		time.Sleep(15 * sec)
		moves, gap := s.watchMoves(), s.watchGap(s.addr)
		for i := 0; i < 2 && assert.NotNil(t, s.owner()); i++ {
			defer s.powerOff(s.owner())()
			time.Sleep(10 * sec)
		}
		assert.True(t, eventually(time.Minute, s.ownerHoldsLock))
		assert.Equal(t, 2, moves())
		limit := tolerated + 400*ms
		if s.net.segment.suppression == answersProbes && s.addr.Is4() { // the switch's answer looks like the owner's, and costs a silence
			limit += tolerated
		}
		assert.Less(t, gap(), limit)
	})
}

// TestSwitchAndKillDuringAnOutage kills the owner's process. Only polls notice when its kernel drops the address.
func TestSwitchAndKillDuringAnOutage(t *testing.T) {
	behindEachSwitch(t, func(t *testing.T, s script) {
		s.consul.StopServers(30 * sec)
		time.Sleep(15 * sec)
		moves, gap := s.watchMoves(), s.watchGap(s.addr)
		defer forLong(kill)(s.cluster, s.on(s.owner()))()
		time.Sleep(14 * sec)
		assert.Equal(t, 1, moves())
		assert.NotNil(t, s.owner())
		assert.Less(t, gap(), 2*sec)
	})
}

// TestSwitchAndPinAfterAHold pins an address that was down to each host in turn. A switch still knows who had it.
func TestSwitchAndPinAfterAHold(t *testing.T) {
	behindEachSwitch(t, func(t *testing.T, s script) {
		pin := s.keys.Pin(s.addr.String())
		for _, h := range s.hosts {
			s.written(pin, kv.Nobody)
			time.Sleep(3 * sec)
			assert.Nil(t, s.owner())
			unpin := s.written(pin, h.name)
			assert.True(t, eventually(sec, func() bool { return s.owner() == h }), "%s does not bind", h.name)
			time.Sleep(sec)
			unpin()
		}
	})
}

// TestSwitchAndKilledStandIn gives the lock to a standby while only the kernel of a stand-in shows that it has the address.
func TestSwitchAndKilledStandIn(t *testing.T) {
	behindEachSwitch(t, func(t *testing.T, s script) {
		s.consul.StopServers(time.Hour)
		time.Sleep(15 * sec)
		defer s.powerOff(s.owner())()
		time.Sleep(3 * sec)
		standIn := s.owner()
		if !assert.NotNil(t, standIn) {
			s.consul.StopServers(sec)
			return
		}
		defer cutOff(standIn)()
		s.consul.StopServers(sec)
		holds := func() bool {
			l := s.ledger.lock(s.keys.Lock(s.addr.String()))
			holder := s.hostsWhere(func(h *host) bool { return h.name == l.Record.Node && h != standIn && h.kernel.on })
			return l.Session != "" && len(holder) > 0
		}
		assert.True(t, eventually(2*time.Minute, holds))
		gap := s.watchGap(s.addr)
		defer forLong(kill)(s.cluster, s.on(standIn))()
		assert.True(t, eventually(10*sec, s.ownerHoldsLock))
		assert.Less(t, gap(), sec)
	})
}

// TestSwitchAndBusySuccessor delays released until the successor probes. A switch's answer then arrives after the bind.
func TestSwitchAndBusySuccessor(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 2)
		s.behind(answersProbes)
		s.perform(func() {
			successor := s.hosts[1-s.indexOf(s.owner())]
			defer s.slowDown(successor.kernel.mac, lag{in: 170 * ms})()
			time.Sleep(sec)
			defer s.written(s.keys.Pin(s.addr.String()), successor.name)()
			s.neverTwo(3 * sec)
			assert.Same(t, successor, s.owner())
			assert.Zero(t, strings.Count(s.log.String(), "address conflict"))
		})
	})
}

// TestSwitchAndReturningOwner brings a host back that was taken for dead, and that has not noticed its lack of Consul yet.
func TestSwitchAndReturningOwner(t *testing.T) {
	behindEachSwitch(t, func(t *testing.T, s script) {
		victim := s.owner()
		replaced := func() bool { return s.owner() != nil && s.owner() != victim }
		end := hostStalls(s.cluster, s.on(victim))
		assert.True(t, eventually(2*sec, replaced))
		end()
		defer cutOff(victim)()
		time.Sleep(700 * ms)
		s.neverTwo(sec)
		assert.True(t, replaced())
	})
}
