package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

func TestFailuresFallEvenlyBetweenChecks(t *testing.T) {
	const interval = 200 * time.Millisecond
	for _, sinceCheck := range []time.Duration{0, 70 * time.Millisecond, 390 * time.Millisecond} {
		var phases []int64
		for repetition := 5; repetition < 10; repetition++ {
			wait := untilPhase(sinceCheck, interval, repetition, 5)
			require.GreaterOrEqual(t, wait, time.Duration(0))
			phases = append(phases, ((sinceCheck + wait) % interval).Milliseconds())
		}
		require.Equal(t, []int64{20, 60, 100, 140, 180}, phases, "%s after a check", sinceCheck)
	}
}

// The server hangs from 95 to 325 ms, and again from 495 ms.
func TestVisitorDoesNotWaitForAHungServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		at := func(millis time.Duration) time.Time { return began.Add(millis * time.Millisecond) }
		v := startVisitor(func(context.Context) error {
			if now := time.Now(); now.After(at(95)) && now.Before(at(325)) || now.After(at(495)) {
				time.Sleep(visitTimeout)
				return errNotDone
			}
			return nil
		})
		time.Sleep(time.Until(at(525)))
		gaps, open := v.stop()
		require.Equal(t, []lab.Gap{{From: at(100), To: at(330), Lost: 23}, {From: at(500), To: at(520), Lost: 3}}, gaps)
		require.True(t, open)
	})
}
