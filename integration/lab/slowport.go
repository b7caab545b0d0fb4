package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// slowRate is the bits a second of a slow port, and packetTime how long it takes for a packet of full size.
	slowRate   = 10_000_000
	packetTime = 1500 * 8 * time.Second / slowRate

	// fullPayload nearly fills a packet of either family.
	fullPayload = 1450
	discardPort = 9
	// floodSockets share a flood. A queued packet counts against its socket's buffer, which has room for about ninety.
	floodSockets = 8
	// longestFlood ends a flood that nobody stops.
	longestFlood = time.Minute
)

// SlowPort makes the switch deliver 10 Mbit/s to the host, through a queue that holds packets of full size for this long.
// The queue counts packets. One that counts bytes would always have room for a ping.
func (h *Host) SlowPort(ctx context.Context, queue time.Duration) (undo func() error, err error) {
	port, err := h.portOf(serviceInterface)
	if err != nil {
		return nil, err
	}
	tc := func(commands string) error {
		stdin := strings.NewReader(strings.ReplaceAll(commands, "PORT", port.Attrs().Name))
		_, err := h.segment.wire.command(context.WithoutCancel(ctx), "the switch", h.segment.dir, Command{Args: []string{"tc", "-batch", "-"}, Stdin: stdin})
		return err
	}
	const add = "qdisc add dev PORT root handle 1: tbf rate %d burst 4k limit 4k\nqdisc add dev PORT parent 1:1 pfifo limit %d\n"
	return func() error { return tc("qdisc del dev PORT root\n") }, tc(fmt.Sprintf(add, slowRate, int(queue/packetTime)))
}

// Transfer sends to another host by TCP as fast as it can, as a backup does, until stop is called. Give that host a
// [Host.SlowPort] first.
func (h *Host) Transfer(ctx context.Context, to *Host) (stop func() error, err error) {
	l, err := to.Listen("tcp", netip.AddrPortFrom(to.Addr6, 0).String())
	if err != nil {
		return nil, err
	}
	defer l.Close()
	sender, err := h.Dial(ctx, "tcp", l.Addr().String())
	if err != nil {
		return nil, err
	}
	receiver, err := l.Accept()
	if err != nil {
		return nil, errors.Join(err, sender.Close())
	}
	var running sync.WaitGroup
	stop = func() error {
		defer running.Wait()
		return errors.Join(receiver.Close(), sender.Close())
	}
	if err := useReno(sender.(*net.TCPConn)); err != nil {
		return nil, errors.Join(err, stop())
	}
	running.Go(func() { _, _ = io.Copy(io.Discard, receiver) })
	running.Go(func() {
		for block, err := make([]byte, 64<<10), error(nil); err == nil; {
			_, err = sender.Write(block)
		}
	})
	return stop, nil
}

// useReno makes a connection fill queues. The machine's default may be BBR, which avoids that.
func useReno(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "reno") })
	return errors.Join(closed, err)
}

// Overload sends datagrams to an address of the segment at a multiple of a slow port's rate, until stop is called, and
// for a minute at most. They follow the address when it moves.
func (h *Host) Overload(addr netip.Addr, times int) (stop func() error, err error) {
	var sockets []*net.UDPConn
	var sending sync.WaitGroup
	ctx, cancel := context.WithTimeout(context.Background(), longestFlood)
	stop = func() (err error) {
		cancel()
		for _, s := range sockets {
			err = errors.Join(err, s.Close())
		}
		sending.Wait()
		return err
	}
	err = h.ns.do(func() error {
		for range floodSockets {
			s, err := net.ListenUDP("udp", nil)
			if err != nil {
				return err
			}
			sockets = append(sockets, s)
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, stop())
	}
	sending.Go(func() {
		payload, sent := make([]byte, fullPayload), 0
		// Bursts would leave the queue room between them.
		pace(packetTime/time.Duration(times), ctx.Done(), func() {
			sent++
			_, _ = sockets[sent%floodSockets].WriteToUDPAddrPort(payload, netip.AddrPortFrom(addr, discardPort))
		})
	})
	return stop, nil
}
