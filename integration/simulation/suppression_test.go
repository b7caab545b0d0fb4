package simulation

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// listener is a station that notes the senders of the frames that reach it.
type listener struct {
	mac   mac
	heard []mac
}

func (l *listener) address() mac     { return l.mac }
func (l *listener) listening() bool  { return true }
func (l *listener) receive(f *frame) { l.heard = append(l.heard, f.senderMAC) }

// TestSuppression lets one station announce an address, and then another one probe for it. Neither station answers.
func TestSuppression(t *testing.T) {
	owner, asker := mac{2, 0, 0, 0, 0xfd, 1}, mac{2, 0, 0, 0, 0xfd, 2}
	for name, tt := range map[string]struct {
		suppression            suppression
		ownerHears, askerHears []mac
	}{
		"floods":  {floods, []mac{asker, asker}, []mac{owner}},
		"drops":   {dropsProbes, []mac{asker}, nil},
		"answers": {answersProbes, []mac{asker}, []mac{owner, owner}},
	} {
		for _, addr := range []netip.Addr{newOwnAddrs(50).v4, newOwnAddrs(50).v6} {
			t.Run(fmt.Sprint(name, " ", addr), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newPlain(plainConfig(1), 2).behind(tt.suppression)
					defer c.consul.Close()
					segment, first, second := c.net.segment, &listener{mac: owner}, &listener{mac: asker}
					segment.stations = append(segment.stations, first, second)
					segment.transmit(claim(owner, everybody, addr))
					segment.transmit(probe(asker, addr))
					segment.transmit(parseFrame(asker, owner, probe(asker, addr).payload))
					time.Sleep(ms)
					segment.deliverDue()
					assert.Equal(t, tt.ownerHears, first.heard)
					assert.Equal(t, tt.askerHears, second.heard)
				})
			})
		}
	}
}

// The successor has never seen the record of the killed owner, and its broadcasts do not arrive.
func TestErasedRecordBehindASwitch(t *testing.T) {
	t.Run("overwritten", func(t *testing.T) { erasedBehindASwitch(t, keyOverwritten) })
	t.Run("unlocked", func(t *testing.T) { erasedBehindASwitch(t, keyUnlocked) })
}

func erasedBehindASwitch(t *testing.T, erase func(*cluster, fault) func()) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 2)
		s.behind(dropsProbes)
		s.perform(func() {
			owner := s.owner()
			s.mu.Lock()
			standby := s.hosts[1-s.indexOf(owner)]
			owner.process.nextAfter, standby.process.nextAfter = 10*sec, sec
			owner.kill()
			standby.kill()
			s.mu.Unlock()
			erase(s.cluster, s.on(owner))
			s.neverTwo(12 * sec)
			assert.Equal(t, standby, s.owner())
		})
	})
}

// The agent starts an address anew when its interface returns. It must still know the killed owner, whose key is gone.
func TestDeletedKeyAndANewInterfaceBehindASwitch(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 2)
		s.behind(dropsProbes)
		s.perform(func() {
			owner := s.owner()
			standby := s.otherThan(owner)
			defer forLong(kill)(s.cluster, s.on(owner))()
			create := interfaceDeleted(s.cluster, s.on(standby))
			time.Sleep(200 * ms)
			keyDeleted(s.cluster, s.on(owner))
			time.Sleep(200 * ms)
			create()
			s.neverTwo(12 * sec)
			assert.True(t, s.owner() == standby, "the standby does not serve alone")
		})
	})
}

// The switch answers the successor's probes in the name of the dead owner.
func TestSwitchAnswersForADeadOwner(t *testing.T) {
	lineupSetting{failover: true, suppression: answersProbes}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
		defer l.replacedWithin(2*tolerated + 400*ms)()
		time.Sleep(sec)
		assert.NotZero(t, strings.Count(l.log.String(), "the switch answers"))
	})
}

// A process that has never met the gateway takes the switch's answers for those of a witness.
func TestSwitchAnswersForADeadGateway(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(1), 2)
		s.nuisances = nuisances{deadGateway}
		s.behind(answersProbes)
		s.perform(func() {
			owner := s.owner()
			killAndStart(s.cluster, s.on(s.otherThan(owner)))
			time.Sleep(20 * sec)
			defer s.powerOff(owner)()
			time.Sleep(5 * sec)
			assert.Positive(t, strings.Count(s.log.String(), "lock taken from a host that does not answer"))
			assert.Zero(t, s.net.needs.of(lateWrite), "the judge has objected to the steal")
		})
	})
}

// The standbys go on asking for their gateway, and the switch answers. That must not pass for the dead owner's life.
func TestSwitchAnswersForAnOwnerThatWasTheGateway(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(1), 3)
		s.base.VIPs[0].HostCheck = config.HostCheck{Interval: 400 * ms, Misses: 10} // the silence outlasts the time between two questions
		withFailover(s)
		withoutGateway(s)
		s.behind(answersProbes)
		router := s.hosts[1]
		s.net.router = router.kernel.own
		s.dropPings(router.kernel.mac)
		s.perform(func() {
			assert.True(t, s.owner() == router, "the gateway is not the owner")
			s.replacedWithin(9 * sec)()
		})
	})
}

// The switch's answer waits in a queue that no host check has measured. It must not look like the owner's, after lost ones.
func TestLateAnswerOfASwitchIsNoLoss(t *testing.T) {
	lineupSetting{ipv6: true, noHostCheck: true, suppression: answersProbes}.run(t, 2, func(t *testing.T, l lineup) {
		defer forLong(kill)(l.cluster, l.on(l.holder))()
		l.locked(func() { l.holder.kernel.remove(l.addr, "by another program") })
		l.awaitLockChange(fault{lasts: 10 * sec})
		defer l.slowDown(l.holder.kernel.mac, lag{out: 130 * ms})()
		assert.True(t, eventually(800*ms, func() bool { return l.owner() == l.line[0] }), "the standby does not serve")
	})
}

// For ten minutes after a conflict, each handover needs a proof. The switch answers the successor's signals in the name of the owner that
// has just released the address. That owner is far away, so the answers arrive only after the proof has begun.
func TestSwitchAnswersForAnOwnerThatHasHandedOver(t *testing.T) {
	inVariants(t, 3, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.nuisances = nuisances{lateWatch} // the owner releases before the successor is ready
		s.behind(answersProbes)
		s.perform(func() {
			forgedClaim(s.cluster, s.on(s.owner()))
			time.Sleep(5 * sec)
			successor := s.otherThan(s.owner())
			defer s.slowDown(s.owner().kernel.mac, lag{out: 30 * ms})()
			errorLines := func() int { return strings.Count(s.log.String(), "[ERROR]") }
			before := errorLines()
			s.moveTo(successor)
			assert.Equal(t, before, errorLines(), "the handover has ended in a conflict, or in another error")
			assert.True(t, s.owner() == successor, "the successor does not serve")
		}, exitConflict)
	})
}

// No broadcast probe arrives, so the later keeper has to ask the host that was silent at its takeover.
func TestTwoKeepersMeetBehindASwitch(t *testing.T) {
	t.Run("by default", func(t *testing.T) { twoKeepersMeet(t, 0, 3*sec) })
	t.Run("with max_arp_rate", func(t *testing.T) { twoKeepersMeet(t, 20, 8*sec) })
}

func twoKeepersMeet(t *testing.T, maxARPRate int, takeover time.Duration) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := checkedConfig(1)
		cfg.MaxARPRate = maxARPRate
		cfg.VIPs[0].OnOutage = config.OutageKeep
		s := newScript(t, seed, cfg, 2)
		s.behind(dropsProbes)
		s.perform(func() {
			first, second := s.owner(), s.otherThan(s.owner())
			defer cutOff(first)()
			there := oneWayCut(s.cluster, fault{host: s.indexOf(first), peer: s.indexOf(second)})
			back := oneWayCut(s.cluster, fault{host: s.indexOf(second), peer: s.indexOf(first)})
			time.Sleep(takeover)
			defer cutOff(second)()
			time.Sleep(20 * sec)
			assert.True(t, s.owner() == nil, "only one host serves")
			there()
			back()
			assert.True(t, eventually(rivalsMeet+sec, func() bool { return s.owner() != nil }), "both still serve")
		})
	})
}

// The holder binds on its side of a partition, and loses the address in an outage of Consul. The switch has learned its MAC,
// and answers the keeper's probes in its name when the partition heals.
func TestSwitchAnswersForARivalThatHasLetGo(t *testing.T) {
	for name, index := range map[string]int{"the keeper has the smaller MAC": 0, "the keeper has the greater MAC": 1} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, shippedKeep(), 2)
				s.behind(answersProbes)
				s.perform(func() {
					keeper, holder := s.hosts[index], s.hosts[1-index]
					s.moveTo(keeper)
					defer cutOff(keeper)()
					heal := s.splitOff(keeper.kernel)
					assert.True(t, eventually(2*time.Minute, func() bool { return s.has(holder) }), "the holder has not bound the address")
					defer cutOff(holder)()
					assert.True(t, eventually(time.Minute, func() bool { return !s.has(holder) }), "the holder has no witness, and keeps the address")
					heal()
					time.Sleep(20 * sec)
					assert.True(t, s.owner() == keeper, "the keeper has yielded to the switch")
				})
			})
		})
	}
}
