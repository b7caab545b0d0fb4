package socket

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAlarm(t *testing.T) {
	a, err := NewAlarm()
	require.NoError(t, err)
	for range 20 {
		end := time.Now().Add(300 * time.Microsecond)
		a.SleepUntil(end)
		require.False(t, time.Now().Before(end))
	}

	never := time.Now().Add(time.Minute)
	a.Wake()
	a.SleepUntil(never)
	time.AfterFunc(time.Millisecond, a.Wake)
	a.SleepUntil(never)
	end := time.Now().Add(5 * time.Millisecond)
	a.SleepUntil(end)
	require.False(t, time.Now().Before(end), "a wake-up counts once")
	time.AfterFunc(time.Millisecond, func() { _ = a.Close() })
	a.SleepUntil(never)
	require.True(t, time.Now().Before(never))
}
