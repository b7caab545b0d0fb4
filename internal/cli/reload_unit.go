//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/report/status"
)

// signalTime is how long an agent of 0.17.0 gets to act on SIGHUP. It does not tell when it has.
const signalTime = 3 * time.Second

// reloadProcess is the unit's ExecReload. It applies what SIGHUP would, and fails only if the agent is known to have refused. The
// unit's next command, validate, decides the other cases.
func (c *console) reloadProcess(ctx context.Context, agent status.Client) error {
	result, err := askReload(ctx, agent, status.ReloadRequest{})
	switch {
	case errors.Is(err, status.ErrUnknownRequest):
		result.Refused, err = signalOldAgent(ctx, agent)
	case err != nil:
		fmt.Fprintf(c.stderr, "Sending SIGHUP, because the agent gives no answer: %v\n", err)
		err = hangUp(agent.PID)
	}
	switch {
	case err != nil, result.Refused == "":
		return err
	case result.Outdated: // the package must go on, and restart the agent
		fmt.Fprintf(c.stderr, "The running agent finds the configuration invalid. Another version is installed, which needs a restart: %s\n", result.Refused)
		return nil
	}
	return refusedError(result.Refused)
}

func hangUp(pid int) error {
	if err := unix.Kill(pid, unix.SIGHUP); err != nil {
		return fmt.Errorf("sending SIGHUP to the process %d: %w", pid, err)
	}
	return nil
}

// signalOldAgent sends SIGHUP to an agent of 0.17.0, and returns why it has refused, or nothing. Its status has only the result of
// the latest reload, which may be an earlier one. So only a change of that result ends the wait early.
func signalOldAgent(ctx context.Context, agent status.Client) (refused string, err error) {
	ctx, cancel := withTimeout(ctx, answerTime)
	defer cancel()
	before, unread := agent.Status(ctx)
	if err := hangUp(agent.PID); err != nil || unread != nil {
		return "", err
	}
	for began := time.Now(); clock.Sleep(ctx, reloadPoll); {
		if s, err := agent.Status(ctx); err == nil && (s.ReloadFailed != before.ReloadFailed || time.Since(began) > signalTime) {
			return s.ReloadFailed, nil
		}
	}
	return "", nil
}
