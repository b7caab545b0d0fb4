package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// datagramSize is the payload that makes the shortest Ethernet frame with IPv4.
const datagramSize = 18

// Datagrams is a pair of UDP sockets that times the way of small packets from one host to another.
// In the lab the sender's system call carries a packet into the receiving socket, so its duration
// includes all that the receiving kernel does. The sockets are unknown to Go's poller, which
// would wake a thread for each packet. Not safe for concurrent use.
type Datagrams struct{ sender, receiver int }

// NewDatagrams connects the host to an address of another one. Close must be called.
func (h *Host) NewDatagrams(to *Host, addr netip.Addr) (*Datagrams, error) {
	d := &Datagrams{sender: -1, receiver: -1}
	family, local := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: addr.As16()})
	if addr.Is4() {
		family, local = unix.AF_INET, &unix.SockaddrInet4{Addr: addr.As4()}
	}
	open := func(on *Host, fd *int) error {
		return on.ns.do(func() (err error) {
			*fd, err = unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
			return err
		})
	}
	err := errors.Join(open(h, &d.sender), open(to, &d.receiver))
	if err == nil {
		err = d.connect(local)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("datagrams from %s to %s: %w", h.Name, addr, err), d.Close())
	}
	return d, nil
}

// connect binds the receiver to a free port of an address, and connects the sender to that.
func (d *Datagrams) connect(local unix.Sockaddr) error {
	// The first packet waits for the neighbor's answer, and the machine may be busy.
	timeout := unix.NsecToTimeval(int64(portTimeout))
	if err := errors.Join(unix.SetsockoptTimeval(d.receiver, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout), unix.Bind(d.receiver, local)); err != nil {
		return err
	}
	bound, err := unix.Getsockname(d.receiver)
	if err != nil {
		return err
	}
	return unix.Connect(d.sender, bound)
}

// Burst returns how long it took to send n packets. It then reads them, and fails if one is
// missing. They must fit the receiver's buffer, which has room for about 200.
func (d *Datagrams) Burst(n int) (time.Duration, error) {
	var payload [datagramSize]byte
	began := time.Now()
	for range n {
		if _, err := unix.Write(d.sender, payload[:]); err != nil {
			return 0, fmt.Errorf("sending a datagram: %w", err)
		}
	}
	took := time.Since(began)
	for read := 0; read < n; {
		switch _, err := unix.Read(d.receiver, payload[:]); {
		case err == nil:
			read++
		case !errors.Is(err, unix.EINTR):
			return 0, fmt.Errorf("%d of %d datagrams have arrived: %w", read, n, err)
		}
	}
	return took, nil
}

// Close closes the sockets.
func (d *Datagrams) Close() (err error) {
	for _, fd := range []int{d.sender, d.receiver} {
		if fd >= 0 {
			err = errors.Join(err, unix.Close(fd))
		}
	}
	return err
}
