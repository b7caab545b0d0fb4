package announcer

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// countingAlarm counts how often its goroutine has slept.
type countingAlarm struct {
	alarm
	sleeps int
}

func (a *countingAlarm) SleepUntil(end time.Time) {
	if time.Now().Before(end) {
		a.sleeps++
	}
	a.alarm.SleepUntil(end)
}

func TestAHostCheckAtRestWakesOncePerInterval(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		h := newHostCheck(s.wire, checkConfig(), func(HostState) {})
		counted := &countingAlarm{alarm: h.alarm}
		h.alarm = counted
		ctx, cancel := context.WithTimeout(t.Context(), 100*checkInterval)
		defer cancel()
		require.ErrorIs(t, h.run(ctx), context.DeadlineExceeded)
		require.InDelta(t, 100, h.judge.State().Heard, 1)
		require.InDelta(t, 100, counted.sleeps, 1)
	})
}

// The first missing answer is noticed half an interval later than a check that never rests would.
func TestRestDoesNotDelayTheVerdict(t *testing.T) {
	for _, misses := range []int{2, 3, 4, checkMisses} {
		inPingScene(t, func(t *testing.T, s pingScene) {
			told, stop := s.watch(t, func(c *HostCheckConfig) { c.Misses, c.Witnesses = misses, checkConfig().Witnesses })
			defer stop()
			s.peer.die(true)
			intervals(misses + 2)
			require.Len(t, told.all(), 1)
			silent := told.at()[0].Sub(told.all()[0].Since)
			require.InDelta(t, time.Duration(misses+1)*checkInterval, silent, float64(minRound), "%d misses", misses)
			require.Len(t, s.sock.sentTo(gatewayMAC, gatewayAddr), min(misses, decidingMisses))

			s.peer.die(false)
			intervals(1)
			require.LessOrEqual(t, told.at()[1].Sub(told.all()[1].Since), minRound, "its return is reported at once")
		})
	}
}
