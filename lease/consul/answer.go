package consul

import (
	"errors"
	"io"
)

// maxAnswer is the longest answer that is read, in bytes. That is enough for a list of 50,000 locks.
const maxAnswer = 64 << 20

var errTooLong = errors.New("the response exceeds 64 MiB")

// limited is a response body with a maximum length. Without a limit, anybody who fills the prefix with long values could make
// every host run out of memory.
type limited struct {
	io.ReadCloser
	left int
}

// Read implements [io.Reader].
func (l *limited) Read(p []byte) (int, error) {
	if l.left == 0 {
		return 0, errTooLong
	}
	n, err := l.ReadCloser.Read(p[:min(len(p), l.left)])
	l.left -= n
	return n, err
}
