package cli

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// shellTimeout is how long a shell may take: zsh reads a thousand files before it completes anything.
const shellTimeout = 3 * time.Minute

// screen is a terminal in which a shell runs.
type screen struct {
	master *os.File
	mu     sync.Mutex
	shown  strings.Builder
}

// startShell runs a shell in a terminal until the test ends. It finds its files, and programs
// before those of this machine, in dir.
func startShell(t *testing.T, dir, shell string) *screen {
	t.Helper()
	master, terminal := newTerminal(t)
	require.NoError(t, unix.IoctlSetWinsize(int(master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 200}))
	cmd := exec.Command(shell, shells[shell].args...)
	cmd.Dir = dir
	cmd.Env = []string{
		"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "HOME=" + dir, "ZDOTDIR=" + dir, "XDG_CONFIG_HOME=" + dir, "TERM=xterm", "LC_ALL=C.UTF-8",
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, cmd.Start())
	require.NoError(t, terminal.Close())
	s := &screen{master: master}
	var reading sync.WaitGroup
	reading.Go(s.read)
	t.Cleanup(func() {
		_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL)
		_ = cmd.Wait()
		reading.Wait()
		_ = master.Close()
		if t.Failed() {
			t.Logf("the terminal: %q", s.text())
		}
	})
	return s
}

// read reads until no process has the terminal open.
func (s *screen) read() {
	buf := make([]byte, 4096)
	for {
		n, err := s.master.Read(buf)
		s.mu.Lock()
		s.shown.Write(buf[:n])
		s.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (s *screen) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shown.String()
}

// await waits until the terminal shows what a regular expression matches, and clears it. It
// returns the first group.
func (s *screen) await(t *testing.T, expression string) (group string) {
	t.Helper()
	wanted := regexp.MustCompile(expression)
	require.Eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		found := wanted.FindStringSubmatch(s.shown.String())
		if found == nil {
			return false
		}
		group = found[len(found)-1]
		s.shown.Reset()
		return true
	}, shellTimeout, 10*time.Millisecond)
	return group
}

func (s *screen) write(t *testing.T, text string) {
	t.Helper()
	_, err := s.master.WriteString(text)
	require.NoError(t, err)
}
