package command

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

const (
	// maxOutput is how much of a program's output is kept, in bytes: its beginning.
	maxOutput = 2 << 10
	// drainTime is how long the output of a program is read after its end: a child may
	// still have it open.
	drainTime = 100 * time.Millisecond
)

// capture reads a command's standard output and error in a goroutine. Call drain once, when the command has ended or has failed
// to start. It joins the goroutine, and returns [Result].Output.
//
// A script may open its output anew, as /dev/stdout, and Linux then checks the mode of the pipe. The one that package exec
// makes admits only this process's user.
func capture(cmd *exec.Cmd) (drain func() string, _ error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("making a pipe for the output: %w", err)
	}
	// This mode is safe, because the pipe has no path: it can be opened only through /proc, by a user who may inspect a process that
	// has it. A failure is ignored, because only a script that opens its output anew needs the mode.
	_ = w.Chmod(0o666)
	cmd.Stdout = w
	cmd.Stderr = w
	beginning := make(chan []byte)
	go func() { // a read ends at the pipe's end, or at the deadline
		text, _ := io.ReadAll(io.LimitReader(r, maxOutput))
		_, _ = io.Copy(io.Discard, r)
		beginning <- text
	}()
	return func() string {
		defer r.Close()
		_ = w.Close()
		_ = r.SetReadDeadline(time.Now().Add(drainTime))
		return strings.TrimSpace(printable.Text(string(<-beginning)))
	}, nil
}
