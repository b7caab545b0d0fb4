package daemon

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A message to a service manager that does not read ends with its context.
func TestNotifyDoesNotBlock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	require.NoError(t, err)
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	manager, err := Systemd()
	require.NoError(t, err)

	ctx, stop := context.WithTimeout(t.Context(), FlushTimeout)
	defer stop()
	require.NoError(t, manager.Notify(ctx, "READY=1"))
	for err == nil { // until the socket is full
		err = manager.Notify(ctx, "STATUS=")
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	state := make([]byte, 100)
	n, err := socket.Read(state)
	require.NoError(t, err)
	require.Equal(t, "READY=1", string(state[:n]))
}
