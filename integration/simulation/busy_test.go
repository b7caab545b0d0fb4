package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// inEachFamily runs a script with an IPv4 and an IPv6 address.
func (o lineupSetting) inEachFamily(t *testing.T, hosts int, test func(*testing.T, lineup)) {
	t.Run("IPv4", func(t *testing.T) { o.run(t, hosts, test) })
	o.ipv6 = true
	t.Run("IPv6", func(t *testing.T) { o.run(t, hosts, test) })
}

func (s script) slowDown(station mac, l lag) (end func()) {
	s.locked(func() { s.net.segment.setLag(station, l) })
	return func() { s.locked(func() { s.net.segment.setLag(station, lag{}) }) }
}

// starve lets a host's process run for 3 ms in every 100.
func (s script) starve(h *host) (end func()) {
	starved := strain{host: h, late: 100*ms - timeSlice}
	s.tighten(starved)
	return func() { s.relieve(starved) }
}

// neverTwo waits, and expects that no two hosts have the address meanwhile, whatever the judges would excuse.
func (s script) neverTwo(d time.Duration) {
	most := 0
	for until := time.Now().Add(d); time.Now().Before(until); time.Sleep(2 * ms) {
		s.locked(func() { most = max(most, len(s.net.client.owners(s.addr))) })
	}
	assert.LessOrEqual(s.t, most, 1, "owners")
}

// replacedWithin cuts the owner's power, and expects one move in time.
func (s script) replacedWithin(bound time.Duration) (boot func()) {
	moves, gap := s.watchMoves(), s.watchGap(s.addr)
	boot = s.powerOff(s.owner())
	s.neverTwo(bound + sec)
	assert.Less(s.t, gap(), bound)
	assert.Equal(s.t, 1, moves())
	s.t.Log("gap:", gap())
	return boot
}

func slowGateway(d time.Duration) func(lineup) func() {
	return func(l lineup) func() { return l.slowDown(l.net.gateway.mac, lag{out: d}) }
}

func slowStandby(by lag) func(lineup) func() {
	return func(l lineup) func() { return l.slowDown(l.line[0].kernel.mac, by) }
}

func TestBusyPowerLoss(t *testing.T) {
	for name, tt := range map[string]struct {
		hosts     int
		condition func(lineup) (end func())
		bound     time.Duration // beyond the tolerated pause
	}{
		"idle":                    {3, slowGateway(0), 100 * ms},
		"gateway after 20 ms":     {3, slowGateway(20 * ms), 300 * ms},
		"gateway after 120 ms":    {3, slowGateway(120 * ms), 400 * ms},
		"only a gateway, 120 ms":  {2, slowGateway(120 * ms), 400 * ms},
		"standby sends, 30 ms":    {3, slowStandby(lag{out: 30 * ms}), 400 * ms},
		"standby fetches, 30 ms":  {3, slowStandby(lag{in: 30 * ms}), 400 * ms},
		"standby sends, 150 ms":   {2, slowStandby(lag{out: 150 * ms}), 800 * ms},
		"standby fetches, 150 ms": {2, slowStandby(lag{in: 150 * ms}), 800 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLineup(t, tt.hosts, func(_ *testing.T, l lineup) {
				defer tt.condition(l)()
				time.Sleep(3 * sec)
				l.replacedWithin(tolerated + tt.bound)()
			})
		})
	}
}

// A standby counts at most one miss each time it runs, so the manual recommends fewer misses for one that starves.
func TestStarvedStandbyAfterAPowerLoss(t *testing.T) {
	for misses, bound := range map[int]time.Duration{config.DefaultHostCheckMisses: 7 * sec, quickHostCheck.Misses: 3 * sec} {
		for name, setting := range lineupSettings {
			setting.misses = misses
			t.Run(fmt.Sprint(misses, " misses, ", name), func(t *testing.T) {
				setting.run(t, 2, func(_ *testing.T, l lineup) {
					defer l.starve(l.line[0])()
					time.Sleep(3 * sec)
					l.replacedWithin(bound)()
				})
			})
		}
	}
}

// The bound is that of the manual for an idle network. The judges count the frames.
func TestBusyPowerLossUnderACap(t *testing.T) {
	for name, condition := range map[string]func(lineup) func(){"gateway": slowGateway(120 * ms), "standby": slowStandby(lag{in: 150 * ms})} {
		t.Run(name, func(t *testing.T) {
			lineupSetting{maxARPRate: config.MinARPRate}.inEachFamily(t, 3, func(_ *testing.T, l lineup) {
				defer condition(l)()
				time.Sleep(10 * sec)
				l.replacedWithin(5 * sec)()
			})
		})
	}
}

// The gateway is near, and answers long before the kernel of the killed owner does.
func TestBusyOwnerIsKilled(t *testing.T) {
	for name, setting := range map[string]lineupSetting{
		"measured": {}, "misses = 0": {noHostCheck: true}, "no pings": {dropsPings: true}, "failover": {noHostCheck: true, failover: true},
	} {
		t.Run(name, func(t *testing.T) {
			setting.inEachFamily(t, 3, func(t *testing.T, l lineup) {
				defer l.slowDown(l.holder.kernel.mac, lag{out: 60 * ms, in: 60 * ms})()
				time.Sleep(sec)
				gap := l.watchGap(l.addr)
				defer forLong(kill)(l.cluster, l.on(l.holder))()
				l.neverTwo(10 * sec)
				assert.Less(t, gap(), 1200*ms)
				t.Log("gap:", gap())
			})
		})
	}
}

// A switch drops everything, and the owner's port returns 60 ms after the others.
func TestBusyBlackout(t *testing.T) {
	for _, gateway := range []time.Duration{0, 120 * ms} {
		t.Run(fmt.Sprint("gateway after ", gateway), func(t *testing.T) {
			inEachLineup(t, 3, func(t *testing.T, l lineup) {
				defer slowGateway(gateway)(l)()
				moves, owner := l.watchMoves(), l.holder
				for lasts := 100 * ms; lasts < sec; lasts += 93 * ms {
					l.locked(func() { l.net.segment.stalled, l.net.segment.sides[owner.kernel.mac] = true, true })
					time.Sleep(lasts)
					l.locked(func() { l.net.segment.stalled = false })
					time.Sleep(60 * ms)
					l.locked(func() { clear(l.net.segment.sides) })
					l.neverTwo(sec)
				}
				assert.Zero(t, moves())
			})
		})
	}
}

// Consul is down, and two standbys with long queues both find the owner dead. Either may be the first to bid.
func TestBusyBidders(t *testing.T) {
	lags := []lag{{}, {out: 150 * ms}, {in: 150 * ms}}
	for _, first := range lags {
		for _, second := range lags {
			t.Run(fmt.Sprint(first.out, first.in, second.out, second.in), func(t *testing.T) {
				lineupSetting{failover: true}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
					defer l.slowDown(l.line[0].kernel.mac, first)()
					defer l.slowDown(l.line[1].kernel.mac, second)()
					l.consul.StopServers(8 * sec)
					time.Sleep(3 * sec)
					defer l.replacedWithin(tolerated + sec)()
					l.neverTwo(15 * sec)
					assert.True(t, eventually(time.Minute, l.ownerHoldsLock))
				})
			})
		}
	}
}

// Consul is down, and a bidder runs only now and then.
func TestStarvedBidders(t *testing.T) {
	for _, late := range []time.Duration{27 * ms, 97 * ms} {
		for name, tt := range map[string]struct {
			hosts, starved int
			lag            lag
		}{
			"alone": {2, 0, lag{}}, "alone and busy": {2, 0, lag{in: 150 * ms}},
			"first and busy": {3, 0, lag{in: 150 * ms}}, "second and busy": {3, 1, lag{in: 150 * ms}},
		} {
			t.Run(fmt.Sprint(name, " ", late), func(t *testing.T) {
				lineupSetting{failover: true}.run(t, tt.hosts, func(_ *testing.T, l lineup) {
					starved := strain{host: l.line[tt.starved], lag: tt.lag, late: late}
					l.tighten(starved)
					defer l.relieve(starved)
					l.consul.StopServers(8 * sec)
					time.Sleep(3 * sec)
					l.replacedWithin(3 * sec)()
				})
			})
		}
	}
}

// The successor sends no ready in time, and no host check has measured how long its host takes to answer.
func TestBusySuccessorKeepsTheLock(t *testing.T) {
	lineupSetting{noHostCheck: true}.run(t, 3, func(t *testing.T, l lineup) {
		late := strain{host: l.line[0], lag: lag{out: 150 * ms}, late: 800 * ms}
		time.Sleep(late.late + timeSlice - time.Duration(time.Now().UnixNano())%(late.late+timeSlice)) // its slice has just ended
		l.addStrain(late)
		defer drain(l.cluster, l.on(l.holder))()
		time.Sleep(late.late - 10*ms)
		l.relieve(late)
		assert.Contains(t, l.log.String(), "no ready from the successor")
		assert.Equal(t, l.line[0].name, l.ledger.lock(l.keys.Lock(l.addr.String())).Record.Node)
	})
}

// The standby's kernel refuses frames for a moment after the owner's death. The later misses still make a proof needless.
func TestRefusedFramesBeforeAVerdict(t *testing.T) {
	lineupSetting{}.inEachFamily(t, 2, func(t *testing.T, l lineup) {
		standby, before := l.line[0], strings.Count(l.log.String(), "no station has the address")
		defer l.powerOff(l.holder)()
		l.locked(func() { standby.kernel.egress = egressRefuse })
		time.Sleep(100 * ms)
		l.locked(func() { standby.kernel.egress = egressSent })
		assert.True(t, eventually(sec, func() bool { return l.owner() == standby }))
		assert.Equal(t, before, strings.Count(l.log.String(), "no station has the address"), "proofs")
	})
}

// The only witness has become slow since the owner last asked it.
func TestLockIsTakenBackWithASlowWitness(t *testing.T) {
	for phase := time.Duration(0); phase < sec; phase += 250 * ms { // of the owner's own questions
		lineupSetting{noHostCheck: true}.run(t, 2, func(t *testing.T, l lineup) {
			back := routerDown(l.cluster, fault{})
			defer l.powerOff(l.line[0])()
			time.Sleep(sec + phase)
			back()
			defer slowGateway(250 * ms)(l)()
			defer drain(l.cluster, l.on(l.holder))()
			time.Sleep(1500 * ms)
			assert.True(t, strings.Contains(l.log.String(), "lock taken back"))
		})
	}
}

// The owner's watch does not show its own transfer before the owner has given up on the successor.
func TestLockIsTakenBackWhileTheWatchIsLate(t *testing.T) {
	const stopIsOver = 4 * sec
	lineupSetting{}.run(t, 2, func(t *testing.T, l lineup) {
		l.holder.delayWatch(stopIsOver)
		defer l.powerOff(l.line[0])()
		defer forLong(terminate)(l.cluster, l.on(l.holder))()
		assert.True(t, eventually(3*sec, func() bool { return strings.Contains(l.log.String(), "lock taken back") }), "the dead host has the lock")
		assert.NotSame(t, l.line[0], l.holderOf(l.addr), "the dead host has the lock")
	})
}

// The witness answers only when the process has nearly given up.
func TestStarvedOwnerStopsBesideADeadSuccessor(t *testing.T) {
	lineupSetting{}.run(t, 2, func(t *testing.T, l lineup) {
		defer l.starve(l.holder)()
		defer l.powerOff(l.line[0])()
		defer forLong(terminate)(l.cluster, l.on(l.holder))()
		l.stallFor(l.holder, 2500*ms)
		assert.True(t, eventually(sec, func() bool { return l.owner() == nil }), "it still serves")
	})
}

// Only the virtual IP answers, so no ping measures the queue. The check asks for that address only after some misses.
func TestBusyOwnerWithoutItsOwnAddress(t *testing.T) {
	lineupSetting{}.run(t, 2, func(_ *testing.T, l lineup) {
		defer ownUnanswered(l.cluster, l.on(l.holder))()
		time.Sleep(2 * sec)
		defer l.slowDown(l.holder.kernel.mac, lag{out: 170 * ms})()
		l.stays(3 * sec)
	})
}

// A witness that is only slow is no reason to begin the proof again with a member that has joined.
func TestMemberJoinsDuringALongSilence(t *testing.T) {
	lineupSetting{misses: 120}.run(t, 3, func(t *testing.T, l lineup) {
		join := l.stopProcess(l.line[1])
		defer slowGateway(70 * ms)(l)()
		gap := l.watchGap(l.addr)
		defer l.powerOff(l.holder)()
		keyUnlocked(l.cluster, fault{})
		time.Sleep(sec)
		join()
		time.Sleep(5 * sec)
		assert.Less(t, gap(), 4*sec)
	})
}
