package daemon

import (
	"bytes"
	"io"
	"os"
	"os/signal"

	"github.com/coreos/go-systemd/v22/journal"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// OpenLog returns a logger and its writer. Neither blocks on the reader of stderr, and both outlive it.
// Call closeLog after the last line.
func OpenLog(stderr io.Writer, level hclog.Level, json bool) (log hclog.Logger, out io.Writer, closeLog func()) {
	// The runtime ends a process that writes to a standard error without a reader, unless it
	// catches the signal.
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, unix.SIGPIPE)
	q := startLogQueue(stderr, func(lines int64) { log.Warn("log lines were lost, the log could not be written", "lines", lines) })
	options := hclog.LoggerOptions{Level: level, JSONFormat: json, Output: q}
	if journaled() {
		options.Output = logLines{q}
		options.DisableTime = !json // the journal has the time
	}
	log = hclog.New(&options)
	return log, q, func() {
		q.Close()
		signal.Stop(broken)
	}
}

// priorities are the prefixes by which systemd's journal learns the level of a line. A line
// without one is informational (sd-daemon(3)).
var priorities = map[hclog.Level]string{
	hclog.Trace: "<7>", hclog.Debug: "<7>", hclog.Info: "<6>", hclog.Warn: "<4>", hclog.Error: "<3>",
}

// journaled reports whether systemd's journal reads this process's standard error.
func journaled() bool {
	is, err := journal.StderrIsJournalStream()
	return is && err == nil
}

// StandardError is where errors and the log go.
func StandardError() io.Writer {
	if journaled() {
		return errorLines{os.Stderr}
	}
	return os.Stderr
}

// errorLines gives the error priority to journal lines that have none: they say why a command has failed.
type errorLines struct{ journal io.Writer }

// Write implements [io.Writer].
func (e errorLines) Write(text []byte) (int, error) {
	if bytes.HasPrefix(text, []byte("<")) {
		return e.journal.Write(text)
	}
	return writeLines(e.journal, priorities[hclog.Error], text)
}

// logLines gives lines of the log their priority.
type logLines struct{ io.Writer }

// LevelWrite implements [hclog.LevelWriter].
func (l logLines) LevelWrite(level hclog.Level, text []byte) (int, error) {
	return writeLines(l.Writer, priorities[level], text)
}

// writeLines writes each line of a text with a prefix.
func writeLines(out io.Writer, prefix string, text []byte) (int, error) {
	var b bytes.Buffer
	for line := range bytes.Lines(text) {
		b.WriteString(prefix)
		b.Write(line)
	}
	if _, err := out.Write(b.Bytes()); err != nil {
		return 0, err
	}
	return len(text), nil
}
