package health

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// A proxy that is full, or shuts down, still answers on its open connections. New clients fail, so the check must fail too.
func TestHTTPFailsIfTheServiceTakesNoNewConnections(t *testing.T) {
	var full atomic.Bool
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew && full.Load() {
			_ = conn.Close()
		}
	}
	server.Start()
	defer server.Close()

	check := newChecker(config.Check{HTTP: server.URL}, nil, nil)
	require.NoError(t, check(t.Context()))
	full.Store(true)
	require.Error(t, check(t.Context()), "the check has used its old connection")
	full.Store(false)
	require.NoError(t, check(t.Context()))
}
