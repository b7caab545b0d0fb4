package socket

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// With IPv6, pings and neighbor discovery share a socket. Any kind of socket has a priority, and this one sends nothing.
func TestOnlyAnUrgentFrameHasPriority(t *testing.T) {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{})
	require.NoError(t, err)
	defer conn.Close()
	s := &Packet{}
	s.raw, err = conn.SyscallConn()
	require.NoError(t, err)
	for _, want := range []int{urgent, urgent, 0, urgent} {
		require.Error(t, s.send(frame.Frame{}, want))
		require.NoError(t, s.control(func(fd int) error {
			priority, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY)
			require.Equal(t, want, priority)
			return err
		}))
	}
}
