package status

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// errInUse means that another process listens at the path.
var errInUse = errors.New("another process listens there")

// ownerOnly is the mode of the socket.
const ownerOnly fs.FileMode = 0o600

// dialTimeout limits the check for a listener, which the kernel answers at once.
const dialTimeout = time.Second

// ListenSocket listens at a socket that only this user and root can connect to, and replaces a stale one. It
// creates a missing directory. Close removes the socket. The error wraps [errInUse] if another process listens there.
func ListenSocket(ctx context.Context, path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	// Of two processes that find the same old socket, one must not remove the other's new one.
	unlock, err := lockDir(ctx, filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer unlock()
	l, err := listen(ctx, path)
	if !errors.Is(err, unix.EADDRINUSE) {
		return l, err
	}
	if err := removeStale(ctx, path); err != nil {
		return nil, err
	}
	return listen(ctx, path)
}

// listen makes the socket. Linux gives its file the mode that the socket has before it is
// bound, so the file is never open to others.
func listen(ctx context.Context, path string) (net.Listener, error) {
	private := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var failed error
		err := c.Control(func(fd uintptr) { failed = unix.Fchmod(int(fd), uint32(ownerOnly)) })
		return errors.Join(err, failed)
	}}
	l, err := private.Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	info, err := os.Lstat(path)
	if err == nil && info.Mode().Perm()&^ownerOnly != 0 {
		err = fmt.Errorf("%s: the kernel has given it the mode %s", path, info.Mode())
	}
	if err != nil {
		_ = l.Close()
		return nil, err
	}
	return l, nil
}

// removeStale removes the socket of a process that has ended.
func removeStale(ctx context.Context, path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s is there and is no socket", path)
	}
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "unix", path)
	switch {
	case err == nil:
		_ = conn.Close()
		return fmt.Errorf("%s: %w", path, errInUse)
	case errors.Is(err, unix.ECONNREFUSED):
		return os.Remove(path)
	}
	return err // such as a full backlog: a process may be listening
}

// An agent may open several sockets at once, and each locks the directory briefly, so lockDir retries.
const (
	lockTries = 50
	lockPause = 10 * time.Millisecond
)

// lockDir locks a directory against others that make sockets in it.
func lockDir(ctx context.Context, dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return func() { _ = f.Close() }, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || try == lockTries || ctx.Err() != nil {
			_ = f.Close()
			return nil, fmt.Errorf("locking %s: %w", dir, err)
		}
		time.Sleep(lockPause)
	}
}
