package status

import (
	"context"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// sendBuffer limits what the kernel keeps for a client that reads slowly, in bytes. That memory counts toward the
// limit of the agent's cgroup, and Linux would allow 4 MB for each connection.
const sendBuffer = 64 << 10

// limitedListener limits the open connections. When a further one arrives, the oldest has to make room. Otherwise
// clients that are idle, slow or waiting for their turn would keep a health check out.
//
// A busy agent must not close a health check because of its own delay. So a connection does not age before the server
// reads from it, nor while a [healthCheck] is answered.
type limitedListener struct {
	net.Listener
	limits  limits
	changed latest.Wake // of open
	closed  chan struct{}
	close   func()

	mu   sync.Mutex                 // guards the following field
	open map[*limitedConn]time.Time // since when each ages; zero if it does not
}

func newLimitedListener(l net.Listener, limits limits) *limitedListener {
	closed := make(chan struct{})
	return &limitedListener{
		Listener: l, limits: limits, changed: latest.NewWake(), open: map[*limitedConn]time.Time{},
		closed: closed, close: sync.OnceFunc(func() { close(closed) }),
	}
}

// Accept implements [net.Listener]. Only one goroutine may call it.
func (l *limitedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	for wait := l.makeRoom(); wait > 0; wait = l.makeRoom() {
		select {
		case <-l.changed:
		case <-time.After(wait):
		case <-l.closed:
			_ = conn.Close()
			return nil, net.ErrClosed
		}
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetWriteBuffer(sendBuffer) // fails only if the connection is closed
	}
	c := &limitedConn{Conn: conn, listener: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[c] = time.Time{}
	return c, nil
}

// makeRoom closes the oldest connection if there is no room for another. If that one still has grace, it returns how much.
func (l *limitedListener) makeRoom() (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.open) < l.limits.connections {
		return 0
	}
	var oldest *limitedConn
	wait = math.MaxInt64
	for c, since := range l.open {
		if left := l.limits.grace - time.Since(since); !since.IsZero() && left < wait {
			oldest = c
			wait = left
		}
	}
	if wait <= 0 {
		delete(l.open, oldest)
		go oldest.Close() // not joined: Close waits until the connection's goroutine has run, which is late in a crowd
	}
	return wait
}

// ageFrom sets since when a connection ages, unless it is closed.
func (l *limitedListener) ageFrom(c *limitedConn, since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.open[c]; open {
		l.open[c] = since
		l.changed.Set()
	}
}

// forget makes room for another connection.
func (l *limitedListener) forget(c *limitedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, c)
	l.changed.Set()
}

// Close implements [net.Listener].
func (l *limitedListener) Close() error {
	l.close()
	return l.Listener.Close()
}

// limitedConn is a connection that counts until it is closed.
type limitedConn struct {
	net.Conn
	listener  *limitedListener
	firstRead sync.Once
}

// Read implements [net.Conn].
func (c *limitedConn) Read(p []byte) (int, error) {
	c.firstRead.Do(func() { c.listener.ageFrom(c, time.Now()) })
	return c.Conn.Read(p)
}

// Close implements [net.Conn].
func (c *limitedConn) Close() error {
	defer c.listener.forget(c)
	return c.Conn.Close()
}

type connKey struct{}

// withConn is an [http.Server.ConnContext] by which a [healthCheck] finds its connection.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// healthCheck returns a handler that answers with the result of check, and whose connection makes no room meanwhile.
func healthCheck(check func(context.Context) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*limitedConn); ok {
			w.Header().Set("Connection", "close") // or further checks would keep the connection young for ever
			c.listener.ageFrom(c, time.Time{})
			defer func() { c.listener.ageFrom(c, time.Now()) }()
		}
		answer(w, check(r.Context()))
	}
}
