package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScaleSection(t *testing.T) {
	idle, stop := scaleRun{scaleCase{standard, 1000}, false}, scaleRun{scaleCase{standard, 1000}, true}
	rs := scaleResults{
		{scaleRun{scaleCase{defaultVRRP, 1}, false}, figures{memory: 13, idleCPU: 0.014, idleWakeUps: 1, leaderCPU: 1}, nil},
		{idle, figures{allUp: 3, memory: 39.6, idleCPU: 2, idleWakeUps: 700, leaderCPU: 1.5, reloaded: 20}, errors.New("no takeover")},
		{stop, figures{allUp: 1, share: 333, stopped: 0.5, stoppedGap: 40}, nil},
		{stop, figures{allUp: 1.5}, errors.New("has ended")},
	}
	for _, row := range []string{
		"| consul-vip, 1,000 addresses | 39.6 (1) | 2.00 (1) | 700 (1) | 1.5 (1) |\n",
		"| cold start: all addresses are up, s | 1.5 / 3.0 (3) |\n",
		"| planned stop: all have moved, s | 0.50 (1, and 1 failed) |\n",
		"| power loss: its addresses have moved, s | 1 failed |\n",
	} {
		require.Contains(t, rs.section(), row)
	}
	require.Contains(t, rs.restPart(), "| keepalived 1s | 13.0 (1) | 0.01 (1) | 1 (1) | 1.0 (1) |\n")
	require.Equal(t, 2, rs.failed())
	require.Empty(t, scaleResults{}.section())
}

func TestBindings(t *testing.T) {
	addrs, start := scaleAddrs(3), time.Unix(1000, 0)
	line := func(addr netip.Addr, second time.Duration) string {
		at := start.Add(second * time.Second).Format(time.RFC3339Nano)
		return fmt.Sprintf(`{"@timestamp":%q,"reason":"address bound","vip":%q}`+"\n", at, addr)
	}
	b := newBindings(start, addrs[:2])
	whole := line(addrs[1], -1) + line(addrs[0], 2) + line(addrs[0], 8) + line(addrs[2], 9)
	require.Equal(t, len(whole), b.read(whole+line(addrs[1], 1)[:70]))
	require.Equal(t, map[string]bool{addrs[1].String(): true}, b.missing)
	b.read(line(addrs[1], 1))
	require.Empty(t, b.missing)
	require.Equal(t, 2*time.Second, b.last.Sub(start))
}

func TestSample(t *testing.T) {
	addrs := scaleAddrs(9)
	require.Equal(t, []netip.Addr{addrs[0], addrs[3], addrs[6]}, sample(addrs, 3))
	require.Equal(t, addrs, sample(addrs, 100))
}

func TestCPUTimeIsThatOfGetrusage(t *testing.T) {
	used := func() time.Duration {
		var u syscall.Rusage
		require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	const lag = 100 * time.Millisecond // the kernel accounts for other threads at their next tick
	before := used()
	got, err := cpuTime([]int{os.Getpid()})
	require.NoError(t, err)
	require.Positive(t, got)
	require.Greater(t, got, before-lag)
	require.Less(t, got, used()+lag)
}
