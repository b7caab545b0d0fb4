package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// nlmsgerrAttrMsg is NLMSGERR_ATTR_MSG of linux/netlink.h, which golang.org/x/sys/unix
// lacks.
const nlmsgerrAttrMsg = 1

// errNoAcknowledgement means that the kernel has replied with a message other than an acknowledgement.
var errNoAcknowledgement = errors.New("not an acknowledgement of netlink")

// errNoReply means that the outcome of a request is unknown.
var errNoReply = errors.New("no answer of the kernel")

// commands sends requests whose only reply is an acknowledgement. It avoids the netlink
// library, which receives into 64 KiB on the caller's stack: each of a thousand addresses
// has a goroutine that refreshes it, and would need such a stack.
type commands struct {
	conn *socket.Conn

	mu     sync.Mutex // guards the fields below; held from a request to its acknowledgement
	seq    uint32     // of the last request
	out    []byte     // the send buffer, reused
	buffer [4096]byte // the receive buffer; an acknowledgement repeats the request, of some hundred bytes
}

// openCommands opens a netlink socket in the network namespace of the calling thread.
func openCommands(log hclog.Logger) (*commands, error) {
	conn, err := socket.Socket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_ROUTE, "rtnetlink", nil)
	if err != nil {
		return nil, err
	}
	if err := conn.Bind(&unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	// With extended acknowledgements the kernel adds a sentence to an error number.
	// Linux before 4.12 lacks them, and the error number alone will do.
	if err := conn.SetsockoptInt(unix.SOL_NETLINK, unix.NETLINK_EXT_ACK, 1); err != nil {
		log.Debug("could not enable extended netlink errors", "error", err)
	}
	return &commands{conn: conn}, nil
}

// execute sends requests in one write and returns the error of each. The kernel runs them
// in order, and continues after a failure.
func (c *commands) execute(requests ...request) []error {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := c.seq + 1
	c.out = c.out[:0]
	for i, r := range requests {
		c.seq++
		if i == len(requests)-1 {
			r.flags |= unix.NLM_F_ACK // the kernel answers the earlier requests only if they fail
		}
		c.out = r.appendTo(c.out, c.seq)
	}
	errs := make([]error, len(requests))
	if _, err := c.conn.Write(c.out); err != nil {
		return failAll(errs, err)
	}
	for {
		n, err := c.conn.Read(c.buffer[:])
		if err != nil {
			return failAll(errs, errors.Join(err, drain(c.conn, c.buffer[:])))
		}
		seq, result, err := parseAck(c.buffer[:n])
		if err != nil {
			return failAll(errs, err)
		}
		// Skip a stale acknowledgement, which a failed read may have left in the socket.
		if i := seq - first; i < uint32(len(requests)) {
			errs[i] = result
		}
		if seq == c.seq {
			return errs
		}
	}
}

// queued reports whether a read of a netlink socket would return at once. Unlike reading, it leaves the
// report of a lost event (ENOBUFS) in the socket.
func queued(s syscall.Conn) (bool, error) {
	conn, err := s.SyscallConn()
	if err != nil {
		return false, err
	}
	var ready int
	var pollErr error
	err = conn.Control(func(fd uintptr) {
		ready, pollErr = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	})
	return ready > 0, errors.Join(err, pollErr)
}

// drain discards what a netlink socket has queued. After an overrun the kernel queues nothing more until the queue is empty, so
// without draining the next request would wait for its answer for ever.
func drain(s syscall.Conn, buf []byte) error {
	conn, err := s.SyscallConn()
	if err != nil {
		return err
	}
	return conn.Control(func(fd uintptr) {
		for {
			_, _, err := unix.Recvfrom(int(fd), buf, unix.MSG_DONTWAIT)
			if err != nil && !errors.Is(err, unix.ENOBUFS) && !errors.Is(err, unix.EINTR) {
				return
			}
		}
	})
}

// failAll sets the error of every request to errNoReply.
func failAll(errs []error, err error) []error {
	for i := range errs {
		errs[i] = fmt.Errorf("%w: %w", errNoReply, err)
	}
	return errs
}

// parseAck reads an acknowledgement (struct nlmsgerr of linux/netlink.h), and returns the request's sequence number and result.
// The result of a failed request is a unix.Errno, which is wrapped with the kernel's explanation if there is one.
func parseAck(b []byte) (seq uint32, result, err error) {
	const (
		errnoAt   = unix.SizeofNlMsghdr
		requestAt = unix.SizeofNlMsghdr + 4
	)
	if len(b) < requestAt+unix.SizeofNlMsghdr || binary.NativeEndian.Uint16(b[4:]) != unix.NLMSG_ERROR {
		return 0, nil, errNoAcknowledgement
	}
	flags := binary.NativeEndian.Uint16(b[6:])
	seq = binary.NativeEndian.Uint32(b[8:])
	errno := -int32(binary.NativeEndian.Uint32(b[errnoAt:]))
	if errno == 0 {
		return seq, nil, nil
	}
	result = unix.Errno(errno)
	if result == unix.EEXIST {
		return seq, result, nil // every refresh of a bound address gets EEXIST, so skip the explanation
	}
	request := int(binary.NativeEndian.Uint32(b[requestAt:]))
	if flags&unix.NLM_F_ACK_TLVS == 0 || request < 0 || requestAt+align(request) > len(b) {
		return seq, result, nil
	}
	err = eachAttr(b[requestAt+align(request):], func(typ uint16, value []byte) {
		if typ == nlmsgerrAttrMsg {
			result = fmt.Errorf("%w: %s", result, attrString(value))
		}
	})
	return seq, result, err
}
