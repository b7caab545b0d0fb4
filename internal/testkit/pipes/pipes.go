// Package pipes has a listener whose connections stay in memory, so that a server and its clients can run in a synctest bubble.
package pipes

import (
	"net"
	"sync"
)

// Listener accepts the connections that [Listener.Dial] makes, in their order. It is safe for concurrent use.
type Listener struct {
	waiting chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

// Listen returns a listener at which so many clients can wait before Dial blocks.
func Listen(backlog int) *Listener {
	return &Listener{waiting: make(chan net.Conn, backlog), closed: make(chan struct{})}
}

// Dial returns the client's end of a new connection.
func (l *Listener) Dial() net.Conn {
	client, server := net.Pipe()
	l.waiting <- server
	return client
}

// Accept waits for the next connection, or returns [net.ErrClosed].
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.waiting:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close ends Accept. It leaves the connections open.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr returns an address without a name.
func (l *Listener) Addr() net.Addr { return &net.UnixAddr{} }
