package agent

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/config"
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
		require.Equal(t, test.want, advertised(test.endpoints), name)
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
		require.Equal(t, test.want, limitsFor(test.endpoints, test.descriptors).Connections, "%+v", test)
	}
}

// An address that this host does not have yet is tried again. The agent works meanwhile.
func TestListenerComesLater(t *testing.T) {
	h := &fakeHost{}
	h.logger = hclog.New(&hclog.LoggerOptions{Output: &h.log, JSONFormat: true})
	a := newAgent(h, h.open, h, peer.Owner{}, h.logger)
	listening := make(chan net.Addr, 1)
	tries := 0
	a.local.listenHTTP = func(ctx context.Context, e config.Endpoint) (net.Listener, error) {
		if tries++; tries == 1 {
			return nil, errors.New("cannot assign requested address")
		}
		l, err := listenHTTP(ctx, config.Endpoint{Network: "tcp", Address: "127.0.0.1:0"})
		if err == nil {
			listening <- l.Addr()
		}
		return l, err
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		a.serveHTTP(ctx, config.Endpoint{Network: "tcp", Address: "10.0.0.1:9555"}, http.NotFoundHandler(), httpLimits)
	}()
	resp, err := http.Get("http://" + (<-listening).String())
	require.NoError(t, err)
	_, _ = io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
	require.Equal(t, http.StatusNotFound, resp.StatusCode)
	cancel()
	<-ended
	require.Len(t, h.logged("listening for HTTP requests failed, trying again", "address"), 1)
	require.Equal(t, []any{"10.0.0.1:9555"}, h.logged("answering HTTP requests", "address"))
}
