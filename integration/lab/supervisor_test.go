package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSupervisorIsTheUnit(t *testing.T) {
	unit, err := os.ReadFile("../../examples/consul-vip.service")
	require.NoError(t, err)
	for _, line := range []string{
		"Restart=always",
		"StartLimitIntervalSec=0",
		fmt.Sprint("RestartSec=", RestartDelay.Seconds()),
		fmt.Sprint("RestartPreventExitStatus=", unitFinalCode),
		fmt.Sprint("TimeoutStopSec=", unitStopTimeout.Seconds()),
	} {
		require.Contains(t, string(unit), "\n"+line+"\n")
	}
}

// TestSupervisorAwait changes what runs until the condition holds.
func TestSupervisorAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Supervisor
		reached := false
		go func() {
			err := s.await(t.Context(), func(now supervised) bool { return now.halted && now.process != nil })
			reached = err == nil
		}()
		s.update(func(now *supervised) { now.process = new(Process) })
		synctest.Wait()
		require.False(t, reached)
		s.update(func(now *supervised) { now.halted = true })
		synctest.Wait()
		require.True(t, reached)

		ctx, cancel := context.WithCancelCause(t.Context())
		cause := errors.New("cause")
		cancel(cause)
		require.ErrorIs(t, s.await(ctx, func(supervised) bool { return false }), cause)
	})
}

// TestSupervisorWithoutProcess has no fault find a process to hit.
func TestSupervisorWithoutProcess(t *testing.T) {
	s := Supervisor{cancel: func() {}}
	require.ErrorIs(t, s.Restart(t.Context(), nil, 0), ErrNoProcess)
	require.ErrorIs(t, s.Freeze(t.Context(), 0), ErrNoProcess)
	require.NoError(t, s.Halt())
	s.Resume()
	require.NoError(t, s.Stop())
	require.Empty(t, s.Processes())
}

// supervise supervises a script. The channel has its exits.
func supervise(t *testing.T, script string) (*Supervisor, <-chan Exit) {
	exits := make(chan Exit, 100)
	s, err := newHosts(t).Servers[0].Supervise(Command{Args: []string{"sh", "-c", script}}, SupervisorEvents{Ended: func(e Exit) { exits <- e }})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Retire()) })
	return s, exits
}

func TestSupervisorRestartsAfterTheDelay(t *testing.T) {
	_, exits := supervise(t, "exit 4")
	first, second := <-exits, <-exits
	require.Equal(t, 4, first.Code)
	require.Zero(t, first.Actions)
	require.GreaterOrEqual(t, second.At.Sub(first.At), RestartDelay)
}

func TestSupervisorGivesUpOnAnInvalidConfiguration(t *testing.T) {
	s, exits := supervise(t, "exit 3")
	<-exits
	ctx, cancel := context.WithTimeout(t.Context(), soon)
	defer cancel()
	require.NoError(t, s.await(ctx, func(now supervised) bool { return now.halted }))
	require.Len(t, s.Processes(), 1)
}

func TestSupervisorReportsTheWatchdog(t *testing.T) {
	exits := make(chan Exit, 100)
	h := newHosts(t).Servers[0]
	s, err := h.Supervise(Command{Args: []string{"sleep", "1000"}, Watchdog: time.Millisecond}, SupervisorEvents{Ended: func(e Exit) { exits <- e }})
	require.NoError(t, err)
	w := s.Newest().watchdog
	w.update(func() { w.ready = true })
	require.ErrorContains(t, (<-exits).Stuck, "the watchdog aborted")
	require.ErrorContains(t, s.Stop(), "the watchdog aborted")
}

func TestSupervisorReportsItsActions(t *testing.T) {
	s, exits := supervise(t, "exec sleep 1000")
	began := time.Now()
	require.False(t, s.InertSince(began))
	require.NoError(t, s.Freeze(t.Context(), 0))
	require.True(t, s.InertSince(began))

	require.NoError(t, s.Restart(t.Context(), syscall.SIGTERM, 0))
	exit := <-exits
	require.False(t, exit.Killed)
	require.NotZero(t, exit.Thawed)
	require.NotZero(t, exit.Signalled)
	require.NotSame(t, exit.Process, s.Running())

	require.NoError(t, s.Halt())
	require.Equal(t, Actions{Killed: true}, (<-exits).Actions)
	require.Nil(t, s.Running())
	s.Resume()
	eventually(t, func() error {
		if s.Running() == nil {
			return ErrNoProcess
		}
		return nil
	})

	require.NoError(t, s.Stop())
	require.NotZero(t, (<-exits).Signalled)
	require.Len(t, s.Processes(), 3)
}
