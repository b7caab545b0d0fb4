package announcer

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer/internal/heartbeat"
)

// watch checks the peer, with the third host as another member, until the peer is established.
func (s pingScene) watch(t *testing.T, change func(*HostCheckConfig)) (told *states, stop func()) {
	t.Helper()
	c := checkConfig()
	c.Witnesses = func() Witnesses { return Witnesses{Gateway: gatewayHost, Others: []Host{thirdHost}} }
	c.Needed = func(time.Duration) bool { return false }
	if change != nil {
		change(&c)
	}
	told, stop = s.check(t, c)
	intervals(200)
	require.Len(t, told.all(), 1)
	told.forget()
	return told, stop
}

// requireDeadInTime lets the peer die, and expects the verdict as soon as without pings.
func (s pingScene) requireDeadInTime(t *testing.T, told *states) {
	t.Helper()
	s.peer.die(true)
	intervals(checkMisses + 2)
	require.Len(t, told.all(), 1)
	require.True(t, told.all()[0].Dead)
	require.GreaterOrEqual(t, told.at()[0].Sub(told.all()[0].Since), checkMisses*checkInterval)
}

func TestPingsWatchAndARPDecides(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		told, stop := s.watch(t, nil)
		defer stop()
		require.Empty(t, s.sock.frames(), "ARP while the host answers")
		require.InDelta(t, 200, s.pings.count(peerAddr), 1)
		require.InDelta(t, 10, s.pings.count(thirdAddr), 1)

		s.requireDeadInTime(t, told)
		require.Len(t, s.sock.sentTo(peerMAC, peerAddr), 1+decidingMisses)
		require.Len(t, s.sock.sentTo(peerMAC, vip), decidingMisses)
		require.Len(t, s.sock.sentTo(gatewayMAC, gatewayAddr), decidingMisses)
		require.Len(t, s.sock.frames(), 1+3*decidingMisses)

		s.sock.forget()
		time.Sleep(5 * time.Second)
		require.LessOrEqual(t, len(s.sock.frames()), 5*3, "ARP for a dead host")
		s.peer.die(false)
		intervals(1)
		require.False(t, told.all()[1].Dead)
		require.Zero(t, s.warnings())
	})
}

// Only ARP extends the silence of a dead host, and it does so as soon as the caller needs it.
func TestMissesOfADeadHostOnDemand(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		var needed atomic.Bool
		var misses atomic.Int64
		told, stop := s.watch(t, func(c *HostCheckConfig) {
			c.Needed = func(time.Duration) bool { return needed.Load() }
			c.Silent = func(time.Time) { misses.Add(1) }
		})
		defer stop()
		s.requireDeadInTime(t, told)
		intervals(10)
		require.EqualValues(t, 1, misses.Load())
		needed.Store(true)
		intervals(10)
		require.GreaterOrEqual(t, misses.Load(), int64(10))
	})
}

func TestCheckHostWhereICMPIsFiltered(t *testing.T) {
	for name, tc := range map[string]struct {
		filter   func(s pingScene)
		warnings int
	}{
		"the host drops":     {func(s pingScene) { s.pings.filter(s.peer, dropAll) }, 1},
		"the host limits":    {func(s pingScene) { s.pings.filter(s.peer, limitTo5()) }, 1},
		"the gateway drops":  {func(s pingScene) { s.pings.filter(s.gateway, dropAll) }, 1},
		"the gateway limits": {func(s pingScene) { s.pings.filter(s.gateway, limitTo5()) }, 0},
		"a member drops":     {func(s pingScene) { s.pings.filter(s.third, dropAll) }, 1},
		"all drop": {func(s pingScene) {
			for _, one := range s.pings.stations {
				s.pings.filter(one, dropAll)
			}
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			inPingScene(t, func(t *testing.T, s pingScene) {
				var missed atomic.Uint64
				told, stop := s.watch(t, func(c *HostCheckConfig) { c.AllMissed = &missed })
				defer stop()
				tc.filter(s)
				time.Sleep(3 * pingPause)
				require.Empty(t, told.all())
				require.Zero(t, missed.Load())
				require.Equal(t, tc.warnings, s.warnings())
				s.requireDeadInTime(t, told)
			})
		})
	}
}

func TestCheckDoesNotLogLatePingsAsDropped(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		_, stop := s.watch(t, nil)
		defer stop()
		s.pings.holdBack(16, 9*checkInterval)
		time.Sleep(2 * pingPause)
		require.Zero(t, s.warnings())
	})
}

func TestPingsPauseAndResume(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.pings.filter(s.peer, dropAll)
		_, stop := s.watch(t, nil)
		defer stop()
		require.LessOrEqual(t, s.pings.count(peerAddr), 2*dropsAfter)
		s.pings.filter(s.peer, nil)
		time.Sleep(pingPause)
		s.sock.forget()
		intervals(100)
		require.Empty(t, s.sock.frames())
	})
}

// The peer's ARP is dropped and its own address is gone, but the floating address answers pings.
func TestAPingedFallbackShowsLife(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		told, stop := s.watch(t, func(c *HostCheckConfig) {
			c.Misses, c.Fallback = decidingMisses, func() Fallback { return Fallback{Addr: vip, Source: source} }
		})
		defer stop()
		s.peer.loseARP(1)
		s.peer.set(peerAddr, false)
		time.Sleep(time.Minute)
		require.Empty(t, told.all())
	})
}

// A switch drops this host's ARP and passes its pings, and then the peer begins to drop those.
func TestPingedWitnessDoesNotVouchForARP(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		told, stop := s.watch(t, nil)
		defer stop()
		for _, one := range s.pings.stations {
			one.loseARP(1)
		}
		s.pings.filter(s.peer, dropAll)
		time.Sleep(time.Second)
		require.LessOrEqual(t, len(s.sock.frames()), 30, "ARP in vain")
		time.Sleep(time.Minute)
		require.Empty(t, told.all())
	})
}

// The other member falls silent together with the host, at any moment between two greetings.
func TestPingsNoticeASplit(t *testing.T) {
	for at := time.Duration(0); at < heartbeat.RefreshPause; at += 70 * time.Millisecond {
		inPingScene(t, func(t *testing.T, s pingScene) {
			told, stop := s.watch(t, nil)
			defer stop()
			time.Sleep(at)
			s.peer.die(true)
			s.third.die(true)
			time.Sleep(time.Second)
			require.Empty(t, told.all())
			require.LessOrEqual(t, len(s.sock.frames()), 40)
			require.Equal(t, 1, s.log.count("all other members fell silent at once"))
			s.third.die(false)
			time.Sleep(2 * retryPause)
			require.Len(t, told.all(), 1)
		})
	}
}

func TestHearsByPing(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		hears := func() bool {
			time.Sleep(2 * time.Second)
			return s.wire.Hears(t.Context(), source, Witnesses{Gateway: gatewayHost, Others: []Host{thirdHost}})
		}
		require.True(t, hears())
		require.Empty(t, s.sock.frames())
		require.Zero(t, s.pings.count(gatewayAddr), "one answer is enough")

		s.pings.filter(s.third, dropAll)
		require.True(t, hears())
		require.Empty(t, s.sock.frames())

		s.pings.filter(s.gateway, dropAll)
		for range 2 * dropsAfter {
			require.True(t, hears())
		}
		require.Equal(t, 2, s.warnings())
		s.gateway.die(true)
		s.third.die(true)
		require.False(t, hears())
	})
}

func TestEachHostPingsAnotherMember(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		time.Sleep(2 * time.Second) // the gateway has just answered
		lower := Host{Addr: source.Prev(), MACs: peerHost.MACs}
		require.True(t, s.wire.Hears(t.Context(), source, Witnesses{Gateway: gatewayHost, Others: []Host{lower, thirdHost}}))
		require.Equal(t, 1, s.pings.count(thirdAddr))
		require.Zero(t, s.pings.count(lower.Addr))
	})
}

// On a link that loses frames, a long silence has many intervals without the witness's answer.
func TestOnlyWasteInARowSlowsTheCheck(t *testing.T) {
	const misses = 4 * checkMisses
	host, now := hostFacts{Misses: misses, Presumed: true}, time.Now()
	var s hostSilence
	for ; host.Missed < misses; now = now.Add(checkInterval) {
		require.NotEqual(t, noFollowUp, s.next(host, now), "after %d misses", host.Missed)
		witnessed := host.Intervals%3 != 0
		host.Intervals++
		s.add(now, true, witnessed)
		if witnessed {
			host.Missed++
		}
	}
	for range maxWasted {
		s.add(now, true, false)
	}
	require.Equal(t, noFollowUp, s.next(host, now))
}

func TestNextFollowUp(t *testing.T) {
	now := time.Now()
	lately, before := now.Add(-checkInterval), now.Add(-retryPause)
	type found = heartbeat.Silence
	unheard, heard := heartbeat.State{Misses: checkMisses}, heartbeat.State{Misses: checkMisses, Heard: checkMisses}
	known := hostFacts{State: heard}
	capped := hostFacts{State: heard, capped: true}
	for name, tc := range map[string]struct {
		found   found
		silence hostSilence
		host    hostFacts
		want    followUp
	}{
		"first interval":        {found{Intervals: 1}, hostSilence{}, known, hostByARP},
		"second interval":       {found{Intervals: 2, Missed: 1}, hostSilence{asked: lately}, known, byPing},
		"third last miss":       {found{Intervals: 6, Missed: 5}, hostSilence{asked: lately}, known, byARP},
		"three misses in all":   {found{Intervals: 1}, hostSilence{}, hostFacts{Misses: 3, Heard: 3}, byARP},
		"misses on their way":   {found{Intervals: 6}, hostSilence{asked: lately}, known, byARP},
		"the same, capped":      {found{Intervals: 6}, hostSilence{asked: lately}, capped, byPing},
		"capped, awaiting":      {found{Intervals: 7, Missed: 5}, hostSilence{asked: lately}, hostFacts{State: heard, capped: true, awaited: lately}, noFollowUp},
		"inconclusive for long": {found{Intervals: 10}, hostSilence{asked: before}, known, byARP},
		"rested, capped":        {found{Intervals: 3, Missed: 2}, hostSilence{asked: before}, capped, byPing},
		"in vain":               {found{Intervals: 10, Missed: 5}, hostSilence{wasted: maxWasted, asked: lately}, known, noFollowUp},
		"in vain, rested":       {found{Intervals: 10, Missed: 5}, hostSilence{wasted: maxWasted, asked: before}, known, byARP},
		"drops pings":           {found{Intervals: 2, Missed: 1}, hostSilence{asked: lately}, hostFacts{State: unheard, drops: true}, byARP},
		"outlived pings":        {found{Intervals: 2, Missed: 1}, hostSilence{asked: lately}, hostFacts{State: heard, outlivedPings: true}, byARP},
		"never heard":           {found{Intervals: 7, Missed: 5}, hostSilence{asked: lately}, hostFacts{State: unheard}, noFollowUp},
		"never heard, rested":   {found{Intervals: 7, Missed: 5}, hostSilence{asked: before}, hostFacts{State: unheard}, hostByARP},
		"dead":                  {found{Intervals: 10, Missed: 8, Died: before}, hostSilence{asked: before}, known, noFollowUp},
		"dead, drops pings":     {found{Intervals: 10, Missed: 8, Died: before}, hostSilence{asked: before}, hostFacts{State: heard, drops: true}, noFollowUp},
		"dead for long":         {found{Intervals: 49, Missed: 8, Died: before}, hostSilence{asked: now.Add(-deadPause)}, known, byARP},
		"dead, needed":          {found{Intervals: 9, Missed: 8, Died: now}, hostSilence{asked: lately}, hostFacts{State: heard, needed: true}, byARP},
	} {
		tc.host.Silence = tc.found
		require.Equal(t, tc.want, tc.silence.next(tc.host, now), name)
	}
}
