package status

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// sendBuffer limits what the kernel keeps for a client that reads slowly, in bytes. That memory counts toward the
// limit of the agent's cgroup, and Linux would allow 4 MB for each connection.
const sendBuffer = 64 << 10

// limitedListener limits the open connections. When a further one arrives, the oldest has to make room. Otherwise
// clients that are idle, slow or waiting for their turn would keep a health check out.
type limitedListener struct {
	net.Listener
	limits limits
	left   latest.Wake // a connection has closed
	closed chan struct{}
	close  func()

	mu   sync.Mutex     // guards the following field
	open []*limitedConn // the oldest first
}

func newLimitedListener(l net.Listener, limits limits) *limitedListener {
	closed := make(chan struct{})
	return &limitedListener{Listener: l, limits: limits, left: latest.NewWake(), closed: closed, close: sync.OnceFunc(func() { close(closed) })}
}

// Accept implements [net.Listener]. Only one goroutine may call it.
func (l *limitedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	for oldest := l.surplus(); oldest != nil; oldest = l.surplus() {
		select {
		case <-l.left:
		case <-time.After(l.limits.grace - time.Since(oldest.accepted)):
			l.forget(oldest)
			go oldest.Close() // not joined: Close waits until the connection's goroutine has run, which is late in a crowd
		case <-l.closed:
			_ = conn.Close()
			return nil, net.ErrClosed
		}
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetWriteBuffer(sendBuffer) // fails only if the connection is closed
	}
	c := &limitedConn{conn, l, time.Now()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = append(l.open, c)
	return c, nil
}

// surplus returns the oldest connection if there is no room for another, or else nil.
func (l *limitedListener) surplus() *limitedConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.open) < l.limits.connections {
		return nil
	}
	return l.open[0]
}

// forget makes room for another connection.
func (l *limitedListener) forget(c *limitedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = slices.DeleteFunc(l.open, func(o *limitedConn) bool { return o == c })
	l.left.Set()
}

// Close implements [net.Listener].
func (l *limitedListener) Close() error {
	l.close()
	return l.Listener.Close()
}

// limitedConn is a connection that counts until it is closed.
type limitedConn struct {
	net.Conn
	listener *limitedListener
	accepted time.Time
}

// Close implements [net.Conn].
func (c *limitedConn) Close() error {
	defer c.listener.forget(c)
	return c.Conn.Close()
}
