package lease

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

// Each reading lies between two readings of the kernel's clock, and the clock never goes back.
func TestBootClock(t *testing.T) {
	c := newBootClock()
	var looks sync.WaitGroup
	for range 4 {
		looks.Go(func() {
			last := time.Duration(0)
			for end := time.Now().Add(50 * time.Millisecond); time.Now().Before(end); {
				before, now, after := clock.Boot(), c.now(), clock.Boot()
				assert.GreaterOrEqual(t, now, last)
				assert.InDelta(t, before, now, float64(after-before+2*differenceError))
				last = now
			}
		})
	}
	looks.Wait()
}

// A suspension shows as a larger difference between the two clocks.
func TestBootClockAfterSuspension(t *testing.T) {
	c := newBootClock()
	const slept = time.Hour
	c.difference.Add(-int64(slept)) // as it was before
	require.Eventually(t, func() bool { return c.now() > clock.Boot()-time.Minute }, time.Second, differenceValid)
}

func BenchmarkBootClock(b *testing.B) {
	c := newBootClock()
	for b.Loop() {
		c.now()
	}
}
