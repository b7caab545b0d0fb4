package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// TestKilledOwnerIsDisturbedAsItsLockFrees leaves the verdict to the judges: no excuse covers these disturbances.
func TestKilledOwnerIsDisturbedAsItsLockFrees(t *testing.T) {
	for name, tt := range map[string]struct {
		setting                lineupSetting
		queueBefore            time.Duration
		after, stall, newQueue time.Duration
	}{
		"stall":                      {stall: 120 * ms},
		"queue":                      {newQueue: 150 * ms},
		"misses = 80, short stall":   {setting: lineupSetting{misses: 80}, stall: 350 * ms},
		"misses = 80, longest stall": {setting: lineupSetting{misses: 80}, stall: 1975 * ms},
		"misses = 80, later stall":   {setting: lineupSetting{misses: 80}, after: 300 * ms, stall: 1500 * ms},
		"misses = 0, behind a queue": {setting: lineupSetting{noHostCheck: true}, queueBefore: 30 * ms, stall: 120 * ms},
		"misses = 0, longest stall":  {setting: lineupSetting{noHostCheck: true}, stall: uncheckedPause},
	} {
		t.Run(name, func(t *testing.T) {
			tt.setting.deadMan = 10 * sec // the address outlasts each stall
			tt.setting.inEachFamily(t, 3, func(t *testing.T, l lineup) {
				defer l.slowDown(l.holder.kernel.mac, lag{out: tt.queueBefore})()
				time.Sleep(sec)
				defer forLong(kill)(l.cluster, l.on(l.holder))()
				assert.True(t, l.awaitLockChange(fault{lasts: 10 * sec}))
				time.Sleep(tt.after)
				l.addStrain(strain{host: l.holder, lag: lag{in: tt.newQueue}})
				l.stallFor(l.holder, tt.stall)
				assert.True(t, eventually(10*sec, func() bool { return l.owner() == l.line[0] }), "the standby does not serve")
				assert.Zero(t, l.net.needs.of(hostCutOff)+l.net.needs.of(takenWhileAway), "two owners")
			})
		})
	}
}

// The limit is that of docs/reference/network.md#arp-rate.
func TestARPRateWhileABusyOwnerLacksConsul(t *testing.T) {
	const seconds, limit = 3, 40
	lineupSetting{}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
		defer l.slowDown(l.holder.kernel.mac, lag{out: 30 * ms})()
		defer cutOff(l.holder)()
		assert.True(t, l.awaitLockChange(fault{lasts: 20 * sec}))
		time.Sleep(sec)
		requests := l.framesIn(seconds*sec, func(f *frame) bool { return f.operation == opRequest && f.from == l.line[0].kernel.mac })
		assert.LessOrEqual(t, requests/seconds, limit, "requests a second")
		t.Log("requests a second:", requests/seconds)
		l.powerOff(l.holder)() // its agent would exit when it reaches Consul again
	})
}

// No record names the owner, and its answers take longer than those of the witness.
func TestKeyOfABusyOwnerWithoutConsulIsDeleted(t *testing.T) {
	lineupSetting{}.run(t, 2, func(_ *testing.T, l lineup) {
		start := l.stopProcess(l.line[0])
		defer l.slowDown(l.holder.kernel.mac, lag{out: 150 * ms})()
		defer cutOff(l.holder)()
		sessionDestroyed(l.cluster, l.on(l.holder))
		keyDeleted(l.cluster, fault{})
		start()
		l.neverTwo(3 * sec)
		l.powerOff(l.holder)() // its agent would exit when it reaches Consul again
	})
}

// The first owner has ruled out an unknown one. Its successor needs no silence, and so no witness.
func TestUnknownOwnerIsRuledOutOnce(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		cfg.VIPs[0].DeadMan = 20 * sec // for so long, a silent owner is passed on
		s := newScript(t, seed, cfg, 2)
		s.nuisances = nuisances{lateWatch} // so that the release comes before ready
		s.perform(func() {
			gap := s.watchGap(s.addr)
			defer routerDown(s.cluster, fault{})()
			defer drain(s.cluster, s.on(s.owner()))()
			time.Sleep(5 * sec)
			assert.Less(t, gap(), 2*watchDelay)
		})
	})
}

// The switch answers in the name of the previous owner, which is far away. That must not look like lost frames.
func TestDistantOwnerBehindAnAnsweringSwitch(t *testing.T) {
	lineupSetting{ipv6: true, failover: true, suppression: answersProbes}.run(t, 3, func(_ *testing.T, l lineup) {
		defer slowGateway(120 * ms)(l)()
		defer slowStandby(lag{in: 70 * ms})(l)()
		time.Sleep(3 * sec)
		l.replacedWithin(1200 * ms)()
	})
}
