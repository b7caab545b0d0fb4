package command

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// In a container, the end of one check may reap orphans just when another check has exited. That one must keep its result.
func TestReapingLeavesTheResultOfAProgram(t *testing.T) {
	program, orphan := exec.Command("sh", "-c", "exit 3"), exec.Command("true")
	require.NoError(t, running.start(program))
	require.NoError(t, orphan.Start())
	for _, cmd := range []*exec.Cmd{program, orphan} {
		require.NoError(t, unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil), "it stays a zombie")
	}
	running.reapOrphans()
	assert.EqualError(t, running.wait(program), "exit status 3")
	assert.ErrorIs(t, orphan.Wait(), unix.ECHILD, "the orphan was reaped")
}
