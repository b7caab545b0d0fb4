// Package clock has what package time lacks: the boot clock and a sleep that a context ends.
package clock

import (
	"context"
	"time"

	"golang.org/x/sys/unix"
)

// Boot reads CLOCK_BOOTTIME. Unlike Go's monotonic clock, it keeps counting while the machine is suspended.
func Boot() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		// The clock exists since Linux 2.6.39; without it no deadline can be kept.
		panic("clock_gettime(CLOCK_BOOTTIME): " + err.Error())
	}
	return time.Duration(ts.Nano())
}

// Sleep reports whether d passed before ctx ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
