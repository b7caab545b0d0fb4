package consul

import (
	"errors"
	"io"
)

// maxAnswer is the longest answer that is read, in bytes. A list of 50,000 locks is as long;
// a member key has at most 512 KiB.
const maxAnswer = 64 << 20

var errTooLong = errors.New("the response exceeds 64 MiB")

// limited is the body of an answer. A client that writes many long values into the KV store
// must not cost every host its memory.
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
