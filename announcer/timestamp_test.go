package announcer

import (
	"encoding/binary"
	"runtime"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// controlMessage returns a control message in the format of the kernel.
func controlMessage[T uint32 | uint64](level, typ int32, words ...T) []byte {
	data, _ := binary.Append(nil, binary.NativeEndian, words)
	b := make([]byte, unix.CmsgSpace(len(data)))
	h := (*unix.Cmsghdr)(unsafe.Pointer(&b[0]))
	h.Level, h.Type = level, typ
	h.SetLen(unix.CmsgLen(len(data)))
	copy(b[unix.CmsgLen(0):], data)
	return b
}

func TestReceiveTime(t *testing.T) {
	now := time.Now()
	timestamp := func(age time.Duration) []byte {
		at := now.Add(-age)
		return controlMessage(unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, uint64(at.Unix()), uint64(at.Nanosecond()))
	}
	at := now.Add(-time.Second)
	old64 := controlMessage(unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_OLD, uint64(at.Unix()), uint64(at.Nanosecond()))
	old32 := controlMessage(unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_OLD, uint32(at.Unix()), uint32(at.Nanosecond()))
	other := controlMessage[uint64](unix.SOL_PACKET, unix.PACKET_AUXDATA, 1, 2)
	for name, tc := range map[string]struct {
		oob  []byte
		want time.Duration
	}{
		"timestamp":           {timestamp(5 * time.Millisecond), 5 * time.Millisecond},
		"old option":          {old64, time.Second},
		"old option, 32 bits": {old32, time.Second},
		"after another":       {append(other, timestamp(time.Second)...), time.Second},
		"clock was set back":  {timestamp(-time.Hour), 0},
		"no timestamp":        {nil, 0},
		"only another":        {other, 0},
		"empty timestamp":     {controlMessage[uint64](unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW), 0},
		"garbage":             {make([]byte, 64), 0},
		"cut within a header": {timestamp(time.Second)[:unix.SizeofCmsghdr-1], 0},
	} {
		t.Run(name, func(t *testing.T) {
			got := receiveTime(tc.oob, now)
			require.Equal(t, tc.want, now.Sub(got))
			require.Contains(t, got.String(), "m=", "monotonic")
		})
	}
}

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
	s, err := openPacketSocket(ours.ifi, protocols[IPv4].frames)
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, s.control(func(fd int) error {
		require.ErrorIs(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1), unix.ENOPROTOOPT)
		return nil
	}))

	// A frame without a timestamp has the time of its reading. So have the first frames, because
	// the kernel turns timestamps on in the background.
	const queued = 20 * time.Millisecond
	for deadline := time.Now().Add(kernelTimeout); ; {
		sent := time.Now()
		require.True(t, sent.Before(deadline), "no frame has the time of its arrival")
		tap.send(t, unhex(t, toAll+peerRequest))
		time.Sleep(queued)
		in, err := s.Receive(make([]byte, maxPayload))
		require.NoError(t, err)
		if in.Received.Sub(sent).Abs() < queued/2 {
			return
		}
	}
}
