//go:build unix

package textfile

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// readable waits until a pipe has data or its writer has closed it, and reports whether that
// happened within the timeout.
func readable(pipe *os.File, timeout time.Duration) (ready bool) {
	conn, err := pipe.SyscallConn()
	if err != nil {
		return false
	}
	deadline := time.Now().Add(timeout)
	_ = conn.Control(func(fd uintptr) { // fails only for a closed file
		for {
			left := max(0, time.Until(deadline).Milliseconds())
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(left))
			if err != unix.EINTR {
				ready = n > 0
				return
			}
		}
	})
	return ready
}
