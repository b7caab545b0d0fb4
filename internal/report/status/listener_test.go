package status

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
