package lease

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/clock"
)

// wallClock is the time as records have it, for people: in UTC, to the second.
func wallClock() *time.Time {
	now := time.Now().UTC().Truncate(time.Second)
	return &now
}

// bootClock reads CLOCK_BOOTTIME, which goes on counting while the machine is suspended. Go's
// monotonic clock does not, and a host that slept past its hold deadline must notice. It is safe
// for concurrent use and never goes back.
//
// To read that clock takes a system call, and with a thousand addresses there are tens of thousands
// of looks a second. The monotonic clock takes none, and only a suspension changes by how much the
// two differ. So the difference is measured once per millisecond of the monotonic clock: to suspend
// a machine and to wake it takes longer.
type bootClock struct {
	start      time.Time    // of the monotonic clock
	measured   atomic.Int64 // when the difference was measured, since start
	difference atomic.Int64

	measuring sync.Mutex // held while the difference is measured
}

const (
	differenceFor = time.Millisecond
	// differenceError is how long a measurement may take. A longer one is repeated: the thread may
	// have stood still meanwhile.
	differenceError = 100 * time.Microsecond
)

func newBootClock() *bootClock {
	c := &bootClock{start: time.Now()}
	c.measure()
	return c
}

// now is the time since the machine was started.
func (c *bootClock) now() time.Duration {
	since := time.Since(c.start)
	if since-time.Duration(c.measured.Load()) < differenceFor {
		return since + time.Duration(c.difference.Load())
	}
	return c.measure()
}

// measure measures the difference, and returns the time.
func (c *bootClock) measure() time.Duration {
	c.measuring.Lock()
	defer c.measuring.Unlock()
	for tolerated := differenceError; ; tolerated *= 2 {
		before, boot := time.Since(c.start), clock.Boot()
		after := time.Since(c.start)
		if after-before > tolerated {
			continue
		}
		// A smaller difference than that of a suspension is the error of the measurement.
		if d := int64(boot - before); d-c.difference.Load() > int64(differenceFor) {
			c.difference.Store(d)
		}
		c.measured.Store(int64(before))
		return after + time.Duration(c.difference.Load())
	}
}
