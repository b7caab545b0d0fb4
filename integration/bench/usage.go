package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// cpuDuring returns how much of a core, in percent, each program uses for some time from now.
// A program is the IDs of its processes.
func cpuDuring(ctx context.Context, d time.Duration, programs ...[]int) (percent []float64, err error) {
	before := make([]time.Duration, len(programs))
	for i, pids := range programs {
		if before[i], err = cpuTime(pids); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	if err := lab.Sleep(ctx, d); err != nil {
		return nil, err
	}
	took := time.Since(began)
	for i, pids := range programs {
		after, err := cpuTime(pids)
		if err != nil {
			return nil, err
		}
		percent = append(percent, 100*(after-before[i]).Seconds()/took.Seconds())
	}
	return percent, nil
}

// cpuTime is the CPU time that processes have used. Their clocks count nanoseconds; the
// ticks of 10 ms in /proc are too coarse for an idle process.
func cpuTime(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		clock := ^int32(pid)<<3 | 2 // as clock_getcpuclockid(3) computes it
		var used unix.Timespec
		if err := unix.ClockGettime(clock, &used); err != nil {
			return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum, nil
}

// resident is the sum of the resident memory of processes, in megabytes.
func resident(pids []int) (sum float64, err error) {
	for _, pid := range pids {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return 0, err
		}
		_, value, _ := strings.Cut(string(status), "VmRSS:")
		var kilobytes float64
		if _, err := fmt.Sscan(value, &kilobytes); err != nil {
			return 0, fmt.Errorf("VmRSS of process %d: %w", pid, err)
		}
		sum += kilobytes / 1024
	}
	return sum, nil
}
