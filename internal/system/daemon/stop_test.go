package daemon

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// lockVariable makes the test binary a process that locks this name. The name's end says how the process behaves.
const lockVariable = "TEST_LOCKS"

func TestMain(m *testing.M) {
	name := os.Getenv(lockVariable)
	if name == "" {
		os.Exit(m.Run())
	}
	if err := holdLock(name); err != nil {
		fmt.Println(err)
	}
}

// holdLock locks a name, and echoes its standard input to show that it lives.
func holdLock(name string) error {
	if strings.HasSuffix(name, "stuck") {
		signal.Ignore(unix.SIGTERM)
	}
	if strings.Contains(name, "stranger") {
		if err := syscall.Seteuid(nobody); err != nil {
			return err
		}
	}
	if _, err := LockInstance(context.Background(), hclog.NewNullLogger(), name); err != nil {
		return err
	}
	if strings.HasSuffix(name, "then-root") { // as if root's process had got the ID of the stranger's
		if err := syscall.Seteuid(0); err != nil {
			return err
		}
	}
	_, err := io.Copy(os.Stdout, os.Stdin)
	return err
}

// startHolder starts a process that has locked a name.
func startHolder(t *testing.T, name string) (pid int, lives func() bool) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe")
	cmd.Env = append(os.Environ(), lockVariable+"="+name)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	t.Cleanup(func() { <-exited })
	lives = func() bool {
		fmt.Fprintln(in, "echo")
		line, _ := bufio.NewReader(out).ReadString('\n')
		return line == "echo\n"
	}
	require.True(t, lives(), "the holder of %s", name)
	return cmd.Process.Pid, lives
}

func TestStopInstances(t *testing.T) {
	kind := rand.Text() + "="
	first, _ := startHolder(t, kind+"a")
	bindAt(t, "consul-vip "+kind+"b", unix.SOCK_STREAM) // so that the next name gets a random word
	second, _ := startHolder(t, kind+"b")
	_, otherLives := startHolder(t, "other="+kind)

	stopped, err := StopInstances(t.Context(), kind)
	require.NoError(t, err)
	require.ElementsMatch(t, []int{first, second}, stopped)
	require.ErrorIs(t, unix.Kill(first, 0), unix.ESRCH)
	require.ErrorIs(t, unix.Kill(second, 0), unix.ESRCH)
	require.True(t, otherLives(), "the holder of another name")
}

func TestStopInstancesEndsWithItsContext(t *testing.T) {
	kind := rand.Text() + "="
	stuck, stuckLives := startHolder(t, kind+"stuck")
	_, otherLives := startHolder(t, kind+"a")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	go func() {
		defer cancel()
		for otherLives() { // the stuck process must not keep the signal from this one
			time.Sleep(exitPoll)
		}
	}()
	stopped, err := StopInstances(ctx, kind)
	require.ErrorContains(t, err, fmt.Sprintf("process %d: context canceled", stuck))
	require.NotContains(t, stopped, stuck)
	require.True(t, stuckLives())
}

func TestStopInstancesSignalsNoOtherProcess(t *testing.T) {
	asStranger(t, func() {}) // skips the test where there is no other user
	for _, name := range []string{"stranger", "stranger-then-root"} {
		kind := rand.Text() + "="
		_, lives := startHolder(t, kind+name)
		stopped, err := StopInstances(t.Context(), kind)
		require.NoError(t, err, name)
		require.Empty(t, stopped, name)
		require.True(t, lives(), name)
	}
}
