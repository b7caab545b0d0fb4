package limits

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// pipeSize is the least that a pipe can hold: one page.
const pipeSize = 4096

// TestLogNotWritten keeps the owner from writing its log. It serves all the same, and hands
// the address over when it is stopped.
func TestLogNotWritten(t *testing.T) {
	t.Parallel()
	t.Run("reader has stopped", func(t *testing.T) {
		t.Parallel()
		s := scene.New(t)
		pipe := pipe(s, s.Servers[0])
		n, err := pipe.Write(make([]byte, pipeSize))
		s.NoError(err)
		s.Equal(pipeSize, n, "the pipe is full")
		servesWithLog(s, pipe.Name(), func() {})
	})
	t.Run("reader has gone", func(t *testing.T) {
		t.Parallel()
		s := scene.New(t)
		pipe := pipe(s, s.Servers[0])
		servesWithLog(s, pipe.Name(), func() { s.NoError(pipe.Close()) })
	})
	t.Run("disk is full", func(t *testing.T) {
		t.Parallel()
		servesWithLog(scene.New(t), "/dev/full", func() {})
	})
}

// pipe makes a small pipe with a name for a program of a host, and opens both ends.
func pipe(s *scene.Scene, h *lab.Host) *os.File {
	s.T.Helper()
	name := filepath.Join(h.Dir, s.Name+".pipe")
	s.NoError(unix.Mkfifo(name, 0o600))
	pipe, err := os.OpenFile(name, os.O_RDWR, 0)
	s.NoError(err)
	s.T.Cleanup(func() { _ = pipe.Close() }) // a test may have closed it
	_, err = unix.FcntlInt(pipe.Fd(), unix.F_SETPIPE_SZ, pipeSize)
	s.NoError(err)
	return pipe
}

// servesWithLog runs an owner that logs to a file, and stops it. It disturbs the log once the
// address is up.
func servesWithLog(s *scene.Scene, log string, disturb func()) {
	s.T.Helper()
	h1, h2 := s.Servers[0], s.Servers[1]
	file := s.Configure(h1, s.HCL(scene.Config{}))
	owner := s.StartAs(h1, lab.Command{Args: []string{"sh", "-c", `exec "$@" 2>"$0"`, log, s.ConsulVIP, "agent", "-config=" + file}})
	s.Await(s.OwnedBy(h1))
	disturb()
	s.StartStandby(h2, scene.Config{})
	events := s.Addresses.Monitor(h1)
	s.Pass(scene.DeadMan + scene.Calm) // it refreshes the address
	s.Running(owner)
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Stop(owner)
	s.Await(s.OwnedBy(h2))
	s.Traffic.Seen(h1, h2)
}
