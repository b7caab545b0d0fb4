package socket

import (
	"encoding/binary"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// enableTimestamps makes the kernel attach the time of arrival to each frame. The new
// option, whose seconds have 64 bits on every architecture, needs Linux 5.1.
func enableTimestamps(fd int) error {
	err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1)
	if errors.Is(err, unix.ENOPROTOOPT) {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_OLD, 1)
	}
	return os.NewSyscallError("setsockopt SO_TIMESTAMPNS", err)
}

// receiveTime returns when the kernel received a frame, on the monotonic clock. oob
// holds the control messages of the frame, now is the current time. The kernel's
// timestamp is of the wall clock, which may be set at any time, so only the age of the
// frame, a few microseconds, is computed from it. A frame without a timestamp or with
// one from the future has the age 0.
func receiveTime(oob []byte, now time.Time) time.Time {
	for len(oob) >= unix.SizeofCmsghdr {
		h, data, rest, err := unix.ParseOneSocketControlMessage(oob)
		if err != nil {
			break
		}
		if at, ok := parseTimestamp(h, data); ok {
			return now.Add(-max(0, now.Sub(at)))
		}
		oob = rest
	}
	return now
}

// parseTimestamp decodes a control message if it is a timestamp of SO_TIMESTAMPNS_NEW or SO_TIMESTAMPNS_OLD.
func parseTimestamp(h unix.Cmsghdr, data []byte) (time.Time, bool) {
	if h.Level != unix.SOL_SOCKET || (h.Type != unix.SO_TIMESTAMPNS_NEW && h.Type != unix.SO_TIMESTAMPNS_OLD) {
		return time.Time{}, false
	}
	order := binary.NativeEndian
	switch len(data) {
	case 16:
		return time.Unix(int64(order.Uint64(data)), int64(order.Uint64(data[8:]))), true
	case 8: // the old option on a 32-bit architecture; unsigned, its seconds last until 2106
		return time.Unix(int64(order.Uint32(data)), int64(order.Uint32(data[4:]))), true
	}
	return time.Time{}, false
}
