package lab

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWatchdogHasThePeriodOfTheUnit(t *testing.T) {
	unit, err := os.ReadFile("../../examples/consul-vip.service")
	require.NoError(t, err)
	require.Contains(t, string(unit), fmt.Sprintf("\nWatchdogSec=%.0f\n", WatchdogPeriod.Seconds()))
}

// startWatched starts a process that does nothing. notify speaks to its watchdog in its place.
func startWatched(t *testing.T, period time.Duration) (p *Process, notify func(state string)) {
	t.Helper()
	h := newHosts(t).Servers[0]
	p, err := h.Start(Command{Args: []string{"sh", "-c", "ulimit -c 0; echo $NOTIFY_SOCKET $WATCHDOG_USEC; exec sleep 600"}, Watchdog: period})
	require.NoError(t, err)
	var socket string
	var usec int64
	eventually(t, func() error {
		_, err := fmt.Sscan(p.String(), &socket, &usec)
		return err
	})
	require.Equal(t, period.Microseconds(), usec)
	conn, err := h.Dial(t.Context(), "unixgram", socket)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return p, func(state string) {
		_, err := conn.Write([]byte(state))
		require.NoError(t, err)
	}
}

func requireAborted(t *testing.T, p *Process) {
	t.Helper()
	select {
	case <-p.Ended():
	case <-time.After(soon):
		require.FailNow(t, "expected the watchdog to abort the process")
	}
	require.Equal(t, syscall.SIGABRT, p.cmd.ProcessState.Sys().(syscall.WaitStatus).Signal())
	require.ErrorContains(t, p.Stuck(), "the watchdog aborted")
}

func TestWatchdogAbortsOnlyWhenTheMessagesEnd(t *testing.T) {
	t.Parallel()
	const period = 3 * time.Second
	p, notify := startWatched(t, period)
	notify("READY=1")
	for began := time.Now(); time.Since(began) < period+time.Second; time.Sleep(period / 100) {
		notify("STATUS=fine\nWATCHDOG=1")
	}
	require.NoError(t, p.Stuck())
	requireAborted(t, p)
}

func TestWatchdogSpares(t *testing.T) {
	t.Parallel()
	const period = 50 * time.Millisecond
	spared := func(p *Process) {
		t.Helper()
		time.Sleep(5 * period)
		require.NoError(t, p.Stuck())
	}
	stopping, notify := startWatched(t, period)
	notify("READY=1\nSTOPPING=1")
	spared(stopping)

	p, notify := startWatched(t, period)
	notify("WATCHDOG=1") // but not ready
	spared(p)
	require.NoError(t, p.Freeze(t.Context()))
	notify("READY=1")
	spared(p)
	require.NoError(t, p.Signal(syscall.SIGCONT))
	requireAborted(t, p)
}
