package status

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/pipes"
)

// crowd is a listener at which another client is always waiting.
type crowd struct {
	net.Listener
	clients []net.Conn
}

func (c *crowd) Accept() (net.Conn, error) {
	client, server := net.Pipe()
	c.clients = append(c.clients, client)
	return server, nil
}

func (*crowd) Close() error { return nil }

// closed tells for each client whether the server has closed its connection.
func (c *crowd) closed() (closed []bool) {
	for _, client := range c.clients {
		_ = client.SetReadDeadline(time.Now())
		_, err := client.Read(nil)
		closed = append(closed, err == io.EOF)
	}
	return closed
}

func TestTheOldestConnectionMakesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &crowd{}
		l, began := newLimitedListener(c, limits{connections: 2, grace: time.Second}), time.Now()
		accept := func(at time.Duration, closed ...bool) net.Conn {
			conn, err := l.Accept()
			require.NoError(t, err)
			go func() { _, _ = conn.Read(make([]byte, 1)) }() // as the server does
			t.Cleanup(func() { _ = conn.Close() })
			assert.Equal(t, at, time.Since(began))
			synctest.Wait()
			assert.Equal(t, closed, c.closed())
			return conn
		}
		accept(0, false)
		second := accept(0, false, false)
		time.AfterFunc(time.Millisecond, func() { _ = second.Close() })
		accept(time.Millisecond, false, true, false)
		accept(time.Second, true, true, false, false)

		time.AfterFunc(time.Microsecond, func() { _ = l.Close() })
		_, err := l.Accept()
		assert.ErrorIs(t, err, net.ErrClosed)
		assert.Equal(t, []bool{true, true, false, false, true}, c.closed())
	})
}

// An agent that is short of CPU may get to a request late. That must not cost the client its grace.
func TestGraceBeginsWhenTheServerReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := newLimitedListener(&crowd{}, limits{connections: 1, grace: time.Second}), time.Now()
		first, err := l.Accept()
		require.NoError(t, err)
		time.AfterFunc(time.Minute, func() { _, _ = first.Read(make([]byte, 1)) })
		_, err = l.Accept()
		require.NoError(t, err)
		assert.Equal(t, time.Minute+time.Second, time.Since(began))
	})
}

// slowlyReady is an agent that needs longer than the grace to say that it is ready.
type slowlyReady struct{ Source }

func (slowlyReady) Ready(context.Context) error {
	time.Sleep(2 * httpLimits.grace)
	return nil
}

func TestAHealthCheckMakesNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := 2 * httpLimits.connections
		l := pipes.Listen(clients)
		go func() {
			_ = serve(t.Context(), l, Handler(slowlyReady{}, nil, nil, nil), httpLimits, hclog.NewNullLogger())
		}()
		client := http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			check := l.Dial()
			for range clients - 1 {
				l.Dial()
			}
			return check, nil
		}}}
		answer, err := client.Get("http://agent/readyz")
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		assert.Equal(t, http.StatusOK, answer.StatusCode)
		assert.True(t, answer.Close, "or health checks could keep all connections for ever")
		time.Sleep(time.Minute)
	})
}
