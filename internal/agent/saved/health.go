package saved

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// checkTimeout is how long a request for the status waits for a file system that may hang.
const checkTimeout = 500 * time.Millisecond

// Check returns an error if the file system is full or read-only. It writes nothing.
func (d Directory) Check() error {
	var fs unix.Statfs_t
	switch err := unix.Statfs(string(d), &fs); {
	case err != nil: // the first write creates the directory, or says why not
	case errors.Is(unix.Access(string(d), unix.W_OK), unix.EROFS):
		return fmt.Errorf("%s: %w", d, unix.EROFS)
	case fs.Blocks > 0 && fs.Bavail == 0, fs.Files > 0 && fs.Ffree == 0:
		return fmt.Errorf("%s: %w", d, unix.ENOSPC)
	}
	return nil
}

// Failure returns why the last write has failed or the next one would, or nil. The next one may be an hour away.
func (s *Saver) Failure() error {
	failed, _ := s.failed.Get()
	known, _ := s.known.Get()
	if failed != nil && known.Keys != nil { // without keys the write is not repeated, and its error gets old
		return failed
	}
	d, onHost := s.disk.(Directory)
	if !onHost {
		return nil
	}
	select {
	case checked := <-s.checking.DoChan("", func() (any, error) { return d, d.Check() }):
		return checked.Err
	case <-time.After(checkTimeout):
		return nil
	}
}
