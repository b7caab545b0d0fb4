package announcer

import (
	"runtime"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/socket"
)

// refuseSocketOption makes setsockopt fail on the calling thread as it does in a kernel that
// lacks the option. The goroutine must stay locked to the thread, so that the filter ends with it.
func refuseSocketOption(t *testing.T, option uint32) {
	t.Helper()
	if runtime.GOARCH != "amd64" && runtime.GOARCH != "arm64" && runtime.GOARCH != "arm" {
		t.Skip("the filter needs a little-endian architecture without socketcall")
	}
	const number, thirdArgument = 0, 32 // offsets in struct seccomp_data
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: number, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.SYS_SETSOCKOPT, SkipTrue: 3},
		bpf.LoadAbsolute{Off: thirdArgument, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: option, SkipTrue: 1},
		bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOPROTOOPT)},
		bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW},
	})
	require.NoError(t, err)
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: (*unix.SockFilter)(unsafe.Pointer(&filter[0]))}
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	require.Zero(t, errno, "could not install the filter: %v", errno)
}

func TestKernelTimestampsBeforeLinux51(t *testing.T) {
	ours, peer := newSegment(t)
	tap := peer.tap(t)
	refuseSocketOption(t, unix.SO_TIMESTAMPNS_NEW)
	ours.enter(t)
	s, err := openSocket(ours.ifi, frame.ARP.Frames, socket.Open)
	require.NoError(t, err)
	defer s.Close()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	require.NoError(t, err)
	defer unix.Close(fd)
	require.ErrorIs(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1), unix.ENOPROTOOPT)

	// A frame without a timestamp has the time of its reading. So have the first frames, because
	// the kernel turns timestamps on in the background.
	const queued = 20 * time.Millisecond
	for deadline := time.Now().Add(kernelTimeout); ; {
		sent := time.Now()
		require.True(t, sent.Before(deadline), "no frame has the time of its arrival")
		tap.send(t, unhex(t, toAll+peerRequest))
		time.Sleep(queued)
		in, err := s.Receive(make([]byte, frame.MaxPayload))
		require.NoError(t, err)
		if in.Received.Sub(sent).Abs() < queued/2 {
			return
		}
	}
}
