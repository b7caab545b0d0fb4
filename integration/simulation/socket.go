package simulation

import (
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
)

// socketQueue is how many frames wait in a socket.
const socketQueue = 4096

// socket is a packet socket: an announcer.Socket.
type socket struct {
	machine *machine
	ifindex int
	wake    chan struct{} // has one element if there may be a frame
	closed  chan struct{}
	once    sync.Once

	// Guarded by the network's mutex.
	receives map[frameClass]bool
	queue    []announcer.Inbound
	busy     bool // the last frame may not be processed yet
}

// A frameClass is what the filter of a socket tells apart.
type frameClass struct {
	family announcer.Family
	pings  bool // not ARP or neighbor discovery
}

// openSockets opens what [announcer.OpenPinging] does, so that the agents read pings as they do on Linux.
func openSockets(m *machine, ifindex int, f announcer.Family) (frames, pings announcer.Socket) {
	if f == announcer.IPv6 {
		both := newSocket(m, ifindex, frameClass{f, false}, frameClass{f, true})
		return both, sharedPings{both}
	}
	return newSocket(m, ifindex, frameClass{f, false}), polledPings{newSocket(m, ifindex, frameClass{f, true})}
}

// polledPings is a socket whose frames wake nobody.
type polledPings struct{ *socket }

func (s polledPings) Send(o announcer.Outbound) error { return s.send(o, decodePing) }

// Poll does not wait at the gate: its caller holds a mutex, and a wait for that would stop the virtual time.
func (s polledPings) Poll([]byte) (announcer.Inbound, bool) { return s.take() }

func (polledPings) Receive([]byte) (announcer.Inbound, error) {
	panic("the socket for pings is not polled")
}

// sharedPings sends pings through the socket for neighbor discovery.
type sharedPings struct{ *socket }

func (s sharedPings) Send(o announcer.Outbound) error { return s.send(o, decodePing) }

func (sharedPings) Receive([]byte) (announcer.Inbound, error) {
	panic("a shared socket has two readers")
}

// ReceiveFor takes over the frames of another socket.
func (s sharedPings) ReceiveFor(other announcer.Socket) error {
	s.machine.net.mu.Lock()
	defer s.machine.net.mu.Unlock()
	theirs := other.(polledPings).receives
	maps.Copy(s.receives, theirs)
	clear(theirs)
	return nil
}

func newSocket(m *machine, ifindex int, classes ...frameClass) *socket {
	s := &socket{machine: m, ifindex: ifindex, receives: map[frameClass]bool{}, wake: make(chan struct{}, 1), closed: make(chan struct{})}
	for _, c := range classes {
		s.receives[c] = true
	}
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	if m.boots == m.boot && !m.lacks(ifindex) {
		m.sockets[s] = true
	}
	return s
}

// enqueue is called by the kernel for each frame.
func (s *socket) enqueue(f *frame) {
	if len(s.queue) == socketQueue {
		return
	}
	s.machine.net.silences.received(s.machine.mac, f)
	s.queue = append(s.queue, announcer.Inbound{From: f.from[:], Payload: f.payload, Received: time.Now()})
	s.wakeReceiver()
}

func (s *socket) wakeReceiver() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Receive implements [announcer.Socket].
func (s *socket) Receive([]byte) (announcer.Inbound, error) {
	for {
		if in, ok := s.take(); ok {
			if s.machine.gate.pass() != nil {
				return announcer.Inbound{}, announcer.ErrClosed
			}
			return in, nil
		}
		if s.gone() {
			_ = s.machine.gate.pass()
			return announcer.Inbound{}, announcer.ErrInterfaceGone
		}
		select {
		case <-s.wake:
		case <-s.closed:
			return announcer.Inbound{}, announcer.ErrClosed
		}
	}
}

func (s *socket) gone() bool {
	s.machine.net.mu.Lock()
	defer s.machine.net.mu.Unlock()
	return s.machine.lacks(s.ifindex)
}

func (s *socket) take() (in announcer.Inbound, ok bool) {
	s.machine.net.mu.Lock()
	defer s.machine.net.mu.Unlock()
	s.busy = len(s.queue) > 0
	if !s.busy {
		return in, false
	}
	in = s.queue[0]
	s.queue = slices.Delete(s.queue, 0, 1) // as a rule it is the only one, and its room serves again
	return in, true
}

// Idle implements [announcer.Socket].
func (s *socket) Idle() bool {
	_ = s.machine.gate.pass()
	s.machine.net.mu.Lock()
	defer s.machine.net.mu.Unlock()
	return len(s.queue) == 0 && !s.busy
}

// Send implements [announcer.Socket].
func (s *socket) Send(o announcer.Outbound) error { return s.send(o, s.machine.net.segment.decode) }

func (s *socket) send(o announcer.Outbound, decode func(from, to mac, payload []byte) *frame) error {
	m := s.machine
	if err := m.gate.pass(); err != nil {
		return err
	}
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	f := decode(m.mac, mac(o.To), o.Payload)
	m.net.silences.sent(f)
	switch {
	case m.lacks(s.ifindex):
		return syscall.ENODEV
	case m.boots != m.boot || !m.carrier:
		return syscall.ENETDOWN
	}
	if m.egress == egressRefuse || f.target == unservableAddr {
		m.refused[f.sender], m.refused[f.target] = m.net.log.elapsed(), m.net.log.elapsed()
		return syscall.ENOBUFS
	}
	if m.elsewhere {
		m.sendElsewhere(f)
		return nil
	}
	m.net.checkSender(m.kernel, f)
	if m.egress == egressSent && !m.stalled {
		m.net.segment.transmit(f)
	}
	return nil
}

// Close implements [announcer.Socket].
func (s *socket) Close() error {
	s.once.Do(func() {
		s.machine.net.mu.Lock()
		defer s.machine.net.mu.Unlock()
		delete(s.machine.sockets, s)
		close(s.closed)
	})
	return nil
}
