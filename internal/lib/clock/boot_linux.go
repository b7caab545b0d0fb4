package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// Boot reads CLOCK_BOOTTIME. Unlike Go's monotonic clock, it keeps counting while the machine is suspended.
func Boot() time.Duration { return read(unix.CLOCK_BOOTTIME) }

func read(clock int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(clock, &ts); err != nil {
		// CLOCK_BOOTTIME exists since Linux 2.6.39; without it no deadline can be kept.
		panic("clock_gettime: " + err.Error())
	}
	return time.Duration(ts.Nano())
}

// Suspended returns for how long the machine has been suspended since the boot, within a millisecond.
func Suspended() time.Duration {
	for {
		before := Boot()
		awake := read(unix.CLOCK_MONOTONIC)
		after := Boot()
		if after-before < time.Millisecond { // else the thread was paused in between
			return max(before-awake, 0)
		}
	}
}
