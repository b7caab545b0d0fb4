package daemon

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

// exitPoll is how often StopInstances looks whether a process has exited. Only its parent could wait for it.
const exitPoll = 20 * time.Millisecond

// ShuttingDown reports whether systemd is shutting this host down.
func ShuttingDown(ctx context.Context) (bool, error) {
	// This runs as root with the variables of Consul's unit. Consul's user may own the file that sets them, so neither
	// PATH nor LD_PRELOAD may choose the code that runs.
	cmd := exec.CommandContext(ctx, "/bin/systemctl", "is-system-running")
	cmd.Env = []string{}
	state, err := cmd.Output() // it fails in each state but "running"
	if err != nil && len(state) == 0 {
		return false, fmt.Errorf("asking systemd whether the host shuts down: %w", err)
	}
	return string(state) == "stopping\n", nil
}

// StopInstances sends SIGTERM to each process whose [Instance] has a name with this beginning, and returns the IDs of
// those that exit before ctx ends. The error names the others. A process that starts during the wait is left alone.
func StopInstances(ctx context.Context, beginning string) (stopped []int, err error) {
	pids, err := instances(ctx, newInstanceName(beginning))
	for _, pid := range pids {
		_ = unix.Kill(pid, unix.SIGTERM) // awaitExit meets the same error
	}
	for _, pid := range pids {
		if failed := awaitExit(ctx, pid); failed != nil {
			err = errors.Join(err, fmt.Errorf("stopping the agent, process %d: %w", pid, failed))
			continue
		}
		stopped = append(stopped, pid)
	}
	return stopped, err
}

// instances returns the processes that have locked a name with this beginning. With an error, the list is incomplete.
func instances(ctx context.Context, beginning instanceName) (pids []int, err error) {
	for name := range instanceName("consul-vip").bound() {
		if ctx.Err() != nil {
			return pids, fmt.Errorf("looking for agents: %w", context.Cause(ctx))
		}
		if !strings.HasPrefix(name, string(beginning)) {
			continue
		}
		switch holder, refused := holderOf(name); {
		case refused != nil || !ours(holder):
		case holder.Pid == 0: // kill(2) would take that for the caller's process group
			err = errors.New("an agent runs outside this container; run the command on the host")
		case sameUser(holder):
			pids = append(pids, int(holder.Pid))
		}
	}
	return pids, err
}

// sameUser reports whether a holder's process ID still belongs to its user. A socket that was passed on outlives
// the process that it names, and any other process may get that ID.
func sameUser(holder *unix.Ucred) bool {
	var process unix.Stat_t
	return unix.Stat(fmt.Sprint("/proc/", holder.Pid), &process) == nil && process.Uid == holder.Uid
}

func awaitExit(ctx context.Context, pid int) error {
	for {
		switch err := unix.Kill(pid, 0); {
		case errors.Is(err, unix.ESRCH):
			return nil
		case err != nil:
			return err
		case !clock.Sleep(ctx, exitPoll):
			return context.Cause(ctx)
		}
	}
}
