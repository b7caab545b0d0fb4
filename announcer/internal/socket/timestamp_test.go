package socket

import (
	"encoding/binary"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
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
