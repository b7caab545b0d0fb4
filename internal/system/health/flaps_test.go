package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFlapping(t *testing.T) {
	for name, fitMeanwhile := range map[string]bool{"failures": false, "warnings": true} {
		t.Run(name, func(t *testing.T) {
			var f Flaps
			now := time.Now()
			flapsAfter := func(d time.Duration, passing bool) bool {
				now = now.Add(d)
				f = f.After(passing || fitMeanwhile, passing, now)
				return f.Flapping()
			}
			for i := range flapThreshold {
				require.False(t, flapsAfter(time.Second, i%2 == 0))
			}
			require.True(t, flapsAfter(time.Second, true), "one change more")
			require.True(t, flapsAfter(59*time.Second, false), "a change within the minute")
			for range 59 {
				require.True(t, flapsAfter(time.Second, false))
			}
			require.False(t, flapsAfter(time.Second, false), "a minute without any change")

			for i := range 100 { // six changes a minute are allowed
				require.False(t, flapsAfter(10*time.Second, i%2 == 0))
			}
		})
	}
}
