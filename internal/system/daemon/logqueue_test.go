package daemon

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// reader is a writer whose reader can stop, or whose disk can be full.
type reader struct {
	reads chan struct{} // closed: it reads
	full  bool
	text  strings.Builder
}

func (r *reader) Write(p []byte) (int, error) {
	<-r.reads
	if r.full {
		return 0, errors.New("no space left on device")
	}
	return r.text.Write(p)
}

// start starts a Queue to a reader that does not read yet. It tells lost lines in the log.
func start() (*logQueue, *reader) {
	r := &reader{reads: make(chan struct{})}
	var q *logQueue
	q = startLogQueue(r, func(lines int64) { fmt.Fprintf(q, "lost %d\n", lines) })
	return q, r
}

// TestReaderStops writes more lines than there is room for. No write waits, and the reader
// gets the first ones and the number of the others when it goes on.
func TestReaderStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := start()
		fmt.Fprintln(q, "in the blocked write")
		synctest.Wait()
		for i := range logCapacity + 7 {
			fmt.Fprintln(q, i)
		}
		close(r.reads)
		synctest.Wait()
		lines := strings.Fields(strings.TrimPrefix(r.text.String(), "in the blocked write\n"))
		require.Len(t, lines, logCapacity+2)
		require.Equal(t, []string{"0", "1", "2"}, lines[:3])
		require.Equal(t, []string{fmt.Sprint(logCapacity - 1), "lost", "7"}, lines[logCapacity-1:])

		fmt.Fprintln(q, "later")
		q.Close()
		require.True(t, strings.HasSuffix(r.text.String(), "lost 7\nlater\n"), "they are told once")
	})
}

func TestDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := start()
		close(r.reads)
		r.full = true
		fmt.Fprintln(q, "a")
		fmt.Fprintln(q, "b")
		synctest.Wait()
		r.full = false
		fmt.Fprintln(q, "c")
		q.Close()
		require.Equal(t, "c\nlost 2\n", r.text.String())
	})
}

// TestClose ends a process whose log nobody reads, and one whose log is read late.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := start()
		fmt.Fprintln(q, "a")
		fmt.Fprintln(q, "b")
		began := time.Now()
		q.Close()
		require.Equal(t, logCloseTimeout, time.Since(began))
		close(r.reads) // the bubble must end
	})
	synctest.Test(t, func(t *testing.T) {
		q, r := start()
		fmt.Fprintln(q, "a")
		fmt.Fprintln(q, "b")
		time.AfterFunc(logCloseTimeout/2, func() { close(r.reads) })
		q.Close()
		require.Equal(t, "a\nb\n", r.text.String())
	})
}
