package socket

import (
	"errors"
	"os"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// A Counter counts the packets that arrive for an interface's own MAC. The statistics of the interface cannot replace it: they
// include broadcasts, and some drivers update them only once a second. A Counter is a socket for all protocols, so it slows
// every packet of the interface while it is open.
type Counter struct{ fd int }

// OpenCounter begins to count on an interface in the network namespace of the calling thread.
func OpenCounter(ifindex int) (*Counter, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	// Both options only save time, so their errors are ignored. The socket is never read: once the buffer is full, the kernel
	// counts packets without copying them.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 0)
	_ = unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
	err = attach(fd, []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_HOST, SkipTrue: 1},
		bpf.RetConstant{Val: 1},
		bpf.RetConstant{Val: 0},
	})
	if err == nil {
		err = bind(fd, ifindex, unix.ETH_P_ALL)
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return &Counter{fd}, nil
}

// Take returns the number of packets since the last call.
func (c *Counter) Take() int {
	stats, err := unix.GetsockoptTpacketStats(c.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		return 0
	}
	return int(stats.Packets) // includes the packets that the buffer had no room for
}

// Close ends the counting. Call it once. It waits for a grace period of RCU, which can take tens of milliseconds.
func (c *Counter) Close() error { return unix.Close(c.fd) }
