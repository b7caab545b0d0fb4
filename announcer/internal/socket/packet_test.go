package socket

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// With IPv6, pings and neighbor discovery share a socket. Any kind of socket has a priority, and this one sends nothing.
func TestOnlyAnUrgentFrameHasPriority(t *testing.T) {
	s := unconnected(t)
	for _, want := range []int{urgent, urgent, 0, urgent} {
		require.Error(t, s.send(frame.Frame{}, want))
		require.NoError(t, s.control(func(fd int) error {
			priority, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY)
			require.Equal(t, want, priority)
			return err
		}))
	}
}

func TestAnEmptyPollAllocatesNothing(t *testing.T) {
	s, b := unconnected(t), make([]byte, frame.MaxPayload)
	require.Zero(t, testing.AllocsPerRun(100, func() { s.Poll(b) }))
}

// unconnected returns a Packet that needs no privileges, and neither sends nor receives.
func unconnected(t *testing.T) *Packet {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = unix.Close(fd) })
	return &Packet{fd: fd}
}
