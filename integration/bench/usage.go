package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// usage is what a program uses.
type usage struct {
	cpu       float64 // percent of a core
	wakeUps   float64 // a second
	megabytes float64 // of resident memory, at the end
}

// counters are what a program has used since its start, and the memory that it has.
type counters struct {
	at        time.Time
	cpu       time.Duration
	wakeUps   float64
	kilobytes float64
}

// usageDuring returns what each program uses for some time from now. A program is the IDs of
// its processes.
func usageDuring(ctx context.Context, d time.Duration, programs ...[]int) (used []usage, err error) {
	before := make([]counters, len(programs))
	for i, pids := range programs {
		before[i], err = countersOf(pids)
		if err != nil {
			return nil, err
		}
	}
	if err := lab.Sleep(ctx, d); err != nil {
		return nil, err
	}
	for i, pids := range programs {
		after, err := countersOf(pids)
		if err != nil {
			return nil, err
		}
		seconds := after.at.Sub(before[i].at).Seconds()
		used = append(used, usage{
			cpu:       100 * (after.cpu - before[i].cpu).Seconds() / seconds,
			wakeUps:   (after.wakeUps - before[i].wakeUps) / seconds,
			megabytes: after.kilobytes / 1024,
		})
	}
	return used, nil
}

// countersOf sums the counters of processes. A thread that wakes has gone to sleep before, which
// the kernel counts as a voluntary context switch.
func countersOf(pids []int) (c counters, err error) {
	c.at = time.Now()
	c.cpu, err = cpuTime(pids)
	if err != nil {
		return c, err
	}
	for _, pid := range pids {
		kilobytes, err := statusField(fmt.Sprintf("/proc/%d/status", pid), "VmRSS")
		if err != nil {
			return c, err
		}
		c.kilobytes += kilobytes
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid)) // the pattern is valid
		for _, file := range threads {
			switches, err := statusField(file, "voluntary_ctxt_switches")
			if err != nil {
				return c, err
			}
			c.wakeUps += switches
		}
	}
	return c, nil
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

// statusField returns a number from the status file of a process or a thread (proc(5)).
func statusField(file, name string) (value float64, err error) {
	status, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	_, text, _ := strings.Cut(string(status), "\n"+name+":")
	if _, err := fmt.Sscan(text, &value); err != nil {
		return 0, fmt.Errorf("%s in %s: %w", name, file, err)
	}
	return value, nil
}
