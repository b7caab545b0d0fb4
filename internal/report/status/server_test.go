package status

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net"
	"net/http"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// TestAdvertised is the table of what Consul's catalog says of the listeners.
func TestAdvertised(t *testing.T) {
	tcp := func(addresses ...string) (endpoints []config.Endpoint) {
		for _, a := range addresses {
			endpoints = append(endpoints, config.Endpoint{Network: "tcp", Address: a})
		}
		return endpoints
	}
	socket := config.Endpoint{Network: "unix", Address: "/run/http.sock"}
	metrics := []string{"metrics"}
	for name, test := range map[string]struct {
		endpoints []config.Endpoint
		want      consul.Endpoint
	}{
		"none":               {nil, consul.Endpoint{}},
		"a socket":           {[]config.Endpoint{socket}, consul.Endpoint{}},
		"this host only":     {tcp("127.0.0.1:9555"), consul.Endpoint{Address: "127.0.0.1", Port: 9555}},
		"an address":         {tcp("10.0.0.1:9555"), consul.Endpoint{Address: "10.0.0.1", Port: 9555, Tags: metrics}},
		"all addresses":      {tcp(":80"), consul.Endpoint{Port: 80, Tags: metrics}},
		"all, written out":   {tcp("[::]:80"), consul.Endpoint{Port: 80, Tags: metrics}},
		"the one for others": {append([]config.Endpoint{socket}, tcp("127.0.0.1:1", "[fd00::1]:2", "10.0.0.1:3")...), consul.Endpoint{Address: "fd00::1", Port: 2, Tags: metrics}},
	} {
		require.Equal(t, test.want, Advertised(test.endpoints), name)
	}
}

// Clients leave most descriptors to the addresses.
func TestClientsLeaveDescriptors(t *testing.T) {
	for _, test := range []struct {
		endpoints   int
		descriptors uint64
		want        int
	}{
		{1, 1 << 20, 128}, {2, 1 << 20, 128}, {1, 1024, 128}, {4, 1024, 64}, {1, 64, 16}, {2, 4, 1}, {1, math.MaxUint64, 128},
	} {
		require.Equal(t, test.want, limitsFor(test.endpoints, test.descriptors).connections, "%+v", test)
	}
}

// An address that this host does not have yet is tried again. The agent works meanwhile.
func TestListenerComesLater(t *testing.T) {
	var log bytes.Buffer
	s := Server{Log: hclog.New(&hclog.LoggerOptions{Output: &log, JSONFormat: true})}
	listening := make(chan net.Addr, 1)
	tries := 0
	s.Listen = func(ctx context.Context, e config.Endpoint) (net.Listener, error) {
		tries++
		if tries == 1 {
			return nil, errors.New("cannot assign requested address")
		}
		l, err := Listen(ctx, config.Endpoint{Network: "tcp", Address: "127.0.0.1:0"})
		if err == nil {
			listening <- l.Addr()
		}
		return l, err
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.ServeEndpoint(ctx, config.Endpoint{Network: "tcp", Address: "10.0.0.1:9555"}, 1, http.NotFoundHandler())
	}()
	resp, err := http.Get("http://" + (<-listening).String())
	require.NoError(t, err)
	_, _ = io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
	require.Equal(t, http.StatusNotFound, resp.StatusCode)
	cancel()
	<-ended
	require.Len(t, fixture.Logged(log.String(), "listening for HTTP requests failed, trying again", "address"), 1)
	require.Equal(t, []any{"10.0.0.1:9555"}, fixture.Logged(log.String(), "answering HTTP requests", "address"))
}

// A socket that cannot be opened is only logged.
func TestLocalSocketFails(t *testing.T) {
	for name, test := range map[string]struct {
		path  string
		err   error
		level string // of the line in the log; empty: there is none
	}{
		"turned off":                      {"", nil, ""},
		"the default without a directory": {config.DefaultSocket, fs.ErrPermission, "info"},
		"another without a directory":     {"/run/vips/h1.sock", fs.ErrPermission, "warn"},
		"in use":                          {config.DefaultSocket, errInUse, "warn"},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			s := Server{Log: hclog.New(&hclog.LoggerOptions{Output: &log, JSONFormat: true})}
			s.Listen = func(_ context.Context, e config.Endpoint) (net.Listener, error) {
				require.Equal(t, config.Endpoint{Network: "unix", Address: test.path}, e)
				require.NotEmpty(t, e.Address)
				return nil, fmt.Errorf("listening: %w", test.err)
			}
			s.ServeSocket(t.Context(), test.path, &agent{})
			if test.level == "" {
				require.Empty(t, log.String())
				return
			}
			require.Contains(t, log.String(), `"@level":"`+test.level+`"`)
			require.Contains(t, log.String(), test.path)
		})
	}
}
