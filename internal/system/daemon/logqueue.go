package daemon

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

const (
	// logCapacity is in lines: what a thousand addresses log in a takeover, a few megabytes at most.
	logCapacity = 8192
	// logCloseTimeout is part of the time in which a stopped process exits.
	logCloseTimeout = 200 * time.Millisecond
)

// logQueue is an [io.Writer] that never blocks or fails, although a pipe whose reader has stopped blocks
// every write. It passes lines on in order and drops those that do not fit. It is safe for concurrent use.
type logQueue struct {
	out   io.Writer
	lost  func(lines int64)
	lines chan []byte

	dropped atomic.Int64 // not yet reported to lost

	closing, done chan struct{}
}

// startLogQueue starts a goroutine that writes to out until Close. Once out has caught up, it calls lost
// with the number of dropped lines; lost may write to the queue.
func startLogQueue(out io.Writer, lost func(lines int64)) *logQueue {
	q := &logQueue{out: out, lost: lost, lines: make(chan []byte, logCapacity), closing: make(chan struct{}), done: make(chan struct{})}
	go q.run()
	return q
}

// Write takes one line. It returns len(line) and no error.
func (q *logQueue) Write(line []byte) (int, error) {
	select {
	case q.lines <- bytes.Clone(line):
	default:
		q.dropped.Add(1)
	}
	return len(line), nil
}

// Close flushes the queue for logCloseTimeout at most, and abandons a blocked goroutine. Later lines are lost.
// Call it once.
func (q *logQueue) Close() {
	close(q.closing)
	select {
	case <-q.done:
	case <-time.After(logCloseTimeout):
	}
}

func (q *logQueue) run() {
	defer close(q.done)
	for {
		select {
		case line := <-q.lines:
			q.pass(line)
		case <-q.closing:
			for len(q.lines) > 0 {
				q.pass(<-q.lines)
			}
			return
		}
	}
}

// pass writes a line. When the queue is empty, it reports the dropped lines.
func (q *logQueue) pass(line []byte) {
	if _, err := q.out.Write(line); err != nil {
		q.dropped.Add(1) // such as a full disk
		return
	}
	if len(q.lines) > 0 {
		return
	}
	if n := q.dropped.Swap(0); n > 0 {
		q.lost(n)
	}
}
