// Package socket sends and receives frames through the packet sockets of Linux.
package socket

import (
	"cmp"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// Both errors are permanent.
var (
	ErrClosed        = errors.New("the wire is closed")
	ErrInterfaceGone = errors.New("the interface is gone")
)

const (
	// receiveBuffer holds the answers to several thousand concurrent probes, where the
	// default size holds about 250. A small frame occupies up to 1 KiB of it.
	receiveBuffer = 4 << 20

	// goneInterval is the pause between two checks whether an interface that is down
	// still exists.
	goneInterval = 200 * time.Millisecond

	// urgent is the priority of pings in the interface's queue, TC_PRIO_INTERACTIVE. It has the same band as TC_PRIO_CONTROL,
	// and needs no capability.
	urgent = 6
)

// Inbound is a received frame.
type Inbound struct {
	From      net.HardwareAddr
	Payload   []byte
	Received  time.Time
	Elsewhere bool
}

// A Packet is an AF_PACKET socket of the datagram
// kind: the kernel adds and removes the Ethernet header. So the source is always the
// current MAC of the interface, VLAN tags need no handling, and the driver pads short
// frames to 60 bytes, as it does for the ARP of the kernel. One goroutine at a time may call
// Receive, any goroutine the other methods.
type Packet struct {
	file    *os.File
	raw     syscall.RawConn
	ifindex int
	traffic frame.Traffic
	isTap   bool        // the socket is bound to all protocols; see bindTo
	busy    atomic.Bool // a frame is being read, or the last one is not processed yet

	inUse  sync.RWMutex // while it is read-locked, fd stays open and closed does not change
	fd     int
	closed atomic.Bool

	sending  sync.Mutex // guards priority, and stays locked until the frame with that priority is sent
	priority int

	// The reader goroutine owns all following fields.
	oob  [64]byte // control messages of the last frame
	down bool     // no frame has come since the link went down
}

// Open opens a socket on an interface in the network namespace of the calling thread.
func Open(ifi *net.Interface, t frame.Traffic) (*Packet, error) {
	return open(ifi, t, unix.SOCK_NONBLOCK)
}

// OpenPolled opens a socket whose frames wake no thread. Read it with Poll, and never with Receive.
func OpenPolled(ifi *net.Interface, t frame.Traffic) (*Packet, error) {
	return open(ifi, t, 0) // without SOCK_NONBLOCK, the runtime's poller does not watch the descriptor
}

func open(ifi *net.Interface, t frame.Traffic, flags int) (*Packet, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|flags, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer) // needs CAP_NET_ADMIN; the default works too
	s := &Packet{fd: fd, ifindex: ifi.Index, traffic: t}
	err = enableTimestamps(fd)
	if err == nil {
		s.isTap, err = bindTo(fd, ifi.Index, t)
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	s.file = os.NewFile(uintptr(fd), "packet")
	s.raw, _ = s.file.SyscallConn() // fails only for a nil file
	return s, nil
}

// Close makes Receive return. It may be called more than once.
func (s *Packet) Close() error {
	s.inUse.Lock()
	defer s.inUse.Unlock()
	if s.closed.Swap(true) {
		return nil
	}
	return s.file.Close()
}

// Receive blocks until the next frame, and stores its payload in b.
func (s *Packet) Receive(b []byte) (Inbound, error) {
	for {
		in, err := s.recvmsg(b)
		switch {
		case s.closed.Load():
			return Inbound{}, ErrClosed
		case err == nil && s.down:
			s.down = false
			return in, s.file.SetReadDeadline(time.Time{})
		case err == nil:
			return in, nil
		case !errors.Is(err, unix.ENETDOWN) && !errors.Is(err, os.ErrDeadlineExceeded):
			return Inbound{}, err
		case s.gone():
			return Inbound{}, ErrInterfaceGone
		}
		// The kernel reports once that the link is down. It does not report that an
		// interface is deleted while it is down, so check at intervals.
		s.down = true
		if derr := s.file.SetReadDeadline(time.Now().Add(goneInterval)); derr != nil {
			return Inbound{}, derr
		}
		if errors.Is(err, unix.ENETDOWN) {
			return Inbound{}, err
		}
	}
}

// recvmsg blocks until the next frame or the read deadline.
func (s *Packet) recvmsg(b []byte) (in Inbound, err error) {
	waitErr := s.raw.Read(func(fd uintptr) bool {
		s.busy.Store(true) // set before the frame leaves the socket, or Idle could overlook the frame
		in, err = s.receiveNow(int(fd), b)
		s.busy.Store(err != unix.EAGAIN)
		return err != unix.EAGAIN
	})
	return in, cmp.Or(waitErr, os.NewSyscallError("recvmsg", err))
}

// Poll is Receive, but reports false if no frame waits.
func (s *Packet) Poll(b []byte) (in Inbound, ok bool) {
	err := s.control(func(fd int) (err error) {
		in, err = s.receiveNow(fd, b)
		if err == unix.ENETDOWN { // the kernel reports this error once, even if frames wait behind it
			in, err = s.receiveNow(fd, b)
		}
		return err
	})
	return in, err == nil
}

// receiveNow reads a frame without blocking. It bypasses the scheduler, as Send does: an ordinary system call wakes the
// runtime's monitor thread, which costs more than the call.
func (s *Packet) receiveNow(fd int, b []byte) (Inbound, error) {
	var from unix.RawSockaddrLinklayer
	iov := unix.Iovec{Base: &b[0]}
	iov.SetLen(len(b))
	msg := unix.Msghdr{Name: (*byte)(unsafe.Pointer(&from)), Namelen: unix.SizeofSockaddrLinklayer, Iov: &iov, Iovlen: 1, Control: &s.oob[0]}
	msg.SetControllen(len(s.oob))
	n, _, errno := unix.RawSyscall(unix.SYS_RECVMSG, uintptr(fd), uintptr(unsafe.Pointer(&msg)), unix.MSG_DONTWAIT)
	if errno != 0 {
		return Inbound{}, errno
	}
	return Inbound{
		From: slices.Clone(from.Addr[:min(int(from.Halen), len(from.Addr))]), Payload: b[:n],
		Received: receiveTime(s.oob[:msg.Controllen], time.Now()),
		// A frame for another host arrives in promiscuous mode, or has a VLAN tag that no interface here has. The ARP of the
		// kernel ignores it too.
		Elsewhere: from.Pkttype == unix.PACKET_OTHERHOST,
	}, nil
}

// Idle reports whether the caller of Receive has processed all frames, and waits for the next. Idle checks the socket first
// and the caller second, so it cannot miss a frame that moves from the socket to the caller meanwhile.
func (s *Packet) Idle() bool {
	waiting := 1
	err := s.control(func(fd int) (err error) {
		waiting, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return err
	})
	return err == nil && waiting == 0 && !s.busy.Load()
}

// gone reports whether the interface was unregistered. The kernel has then unbound
// the socket, which receives nothing any more.
func (s *Packet) gone() bool {
	var sa unix.Sockaddr
	err := s.control(func(fd int) (err error) {
		sa, err = unix.Getsockname(fd)
		return err
	})
	ll, ok := sa.(*unix.SockaddrLinklayer)
	return err == nil && ok && ll.Ifindex != s.ifindex
}

// Send sends a frame at once, or fails, also if the link has no carrier.
func (s *Packet) Send(f frame.Frame) error {
	if err := s.control(func(fd int) error { return running(fd, s.ifindex) }); err != nil {
		return err
	}
	return s.send(f, 0)
}

// SendUrgent is Send for pings: it does not check the carrier, and the frame may overtake others in the interface's queue.
// ARP must not overtake, or the kernel's last answers for an address would arrive after the frame that releases it.
func (s *Packet) SendUrgent(f frame.Frame) error { return s.send(f, urgent) }

func (s *Packet) send(f frame.Frame, priority int) error {
	to := unix.RawSockaddrLinklayer{Family: unix.AF_PACKET, Protocol: networkOrder(s.traffic.EtherType), Ifindex: int32(s.ifindex), Halen: uint8(len(f.To))}
	copy(to.Addr[:], f.To)
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.control(func(fd int) error {
		if priority != s.priority && unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY, priority) == nil {
			s.priority = priority
		}
		_, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(f.Payload))), uintptr(len(f.Payload)),
			unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(&to)), unix.SizeofSockaddrLinklayer)
		if errno != 0 {
			return os.NewSyscallError("sendto", errno)
		}
		return nil
	})
}

// running returns an error if the link is not running (no carrier). The kernel would
// then accept a frame and drop it, and the probe would count as unanswered. The check
// takes two system calls, about 1 µs.
func running(fd, ifindex int) error {
	ifr, err := unix.NewIfreq("")
	if err != nil {
		return err
	}
	ifr.SetUint32(uint32(ifindex))
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFNAME, ifr); err != nil {
		return os.NewSyscallError("ioctl SIOCGIFNAME", err)
	}
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFFLAGS, ifr); err != nil {
		return os.NewSyscallError("ioctl SIOCGIFFLAGS", err)
	}
	if ifr.Uint16()&unix.IFF_RUNNING == 0 {
		return unix.ENETDOWN
	}
	return nil
}

// control calls f with the file descriptor, which stays open during the call. The error is ErrClosed if the socket is closed.
// Unlike [syscall.RawConn], control moves nothing to the heap. In an idle process, that allocation costs as much as the system
// call.
func (s *Packet) control(f func(fd int) error) error {
	s.inUse.RLock()
	defer s.inUse.RUnlock()
	if s.closed.Load() {
		return ErrClosed
	}
	return f(s.fd)
}

// networkOrder returns v in network byte order, as a sockaddr_ll needs it.
func networkOrder(v uint16) uint16 {
	var b [2]byte
	binary.BigEndian.PutUint16(b[:], v)
	return binary.NativeEndian.Uint16(b[:])
}
