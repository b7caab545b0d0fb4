package lease

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// answers has Consul answer the requests for some paths with JSON.
func answers(byPath map[string]string) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool {
		text, ok := byPath[r.URL.Path]
		if !ok {
			return false
		}
		w.Header().Set("X-Consul-Index", "1")
		w.Header().Set("X-Consul-LastContact", "0")
		return simconsul.Answer(http.StatusOK, "application/json", text)(w, r)
	}
}

func self(node, id, addr string) string {
	return fmt.Sprintf(`{"Config":{"Datacenter":"dc1","NodeName":%q,"NodeID":%q},"Member":{"Addr":%q,"Port":8301}}`, node, id, addr)
}

// agentIs has the local agent describe itself.
func agentIs(node, id, addr string) func(http.ResponseWriter, *http.Request) bool {
	return answers(map[string]string{"/v1/agent/self": self(node, id, addr)})
}

// The session "first" has this node's name. This machine has the node ID b, and the address 10.0.0.2.
func TestWhoseSessionItIs(t *testing.T) {
	agent := func(id, addr string) string {
		return fmt.Sprintf(`{"node":"h1","consul_agent":{"node":"h1","id":%q,"address":"%s:8301"}}`, id, addr)
	}
	node := func(id, addr string) string { return fmt.Sprintf(`{"Node":{"ID":%q,"Address":%q}}`, id, addr) }
	const older, hidden = `{"node":"h1"}`, "null"
	for name, test := range map[string]struct {
		member, catalog, serf string
		want                  error
	}{
		"a previous process":           {agent("b", "10.0.0.2"), node("b", "10.0.0.2"), "passing", nil},
		"of an older version":          {older, hidden, "", nil},
		"the original":                 {older, node("a", "10.0.0.1"), "passing", ErrNodeTaken},
		"the original, catalog hidden": {agent("a", "10.0.0.1"), hidden, "", errOtherMachine},
		"the original, same node ID":   {agent("b", "10.0.0.1"), node("b", "10.0.0.1"), "passing", errOtherMachine},
		"a failed machine":             {older, node("a", "10.0.0.1"), "critical", nil},
		"an earlier installation":      {agent("a", "10.0.0.2"), node("a", "10.0.0.2"), "passing", errOtherMachine},
	} {
		t.Run(name, func(t *testing.T) {
			watched(t, func(t *testing.T) {
				f := simconsul.New(t)
				client, closeClient := f.Client(consul.Transport)
				defer closeClient()
				f.Begin("first", sessionName)
				f.Put("p/.members/h1", test.member, "first")
				f.On(answers(map[string]string{
					"/v1/agent/self": self("h1", "b", "10.0.0.2"), "/v1/catalog/node/h1": test.catalog,
					"/v1/health/node/h1": fmt.Sprintf(`[{"CheckID":"serfHealth","Status":%q}]`, test.serf),
				}))
				k := New(Config{Client: consul.New(client, nil), Prefix: "p", SessionTTL: ttl, Logger: hclog.NewNullLogger()})
				require.NoError(t, k.identify(t.Context()))
				require.ErrorIs(t, k.evictPrevious(t.Context()), test.want)
				assert.Equal(t, test.want != nil, slices.Contains(f.Sessions(), "first"), "the session lives")
			})
		})
	}
}

func TestSessionsAtAConsulAgentOnAnotherHost(t *testing.T) {
	for name, test := range map[string]struct {
		nodeName, lastSession string
		want                  error
	}{
		"it may be that host's":      {"", "", errOtherMachine},
		"this process has made it":   {"", "first", nil},
		"node_name says whose it is": {"h1", "", nil},
	} {
		watched(t, func(t *testing.T) {
			f := simconsul.New(t)
			client, closeClient := f.Client(consul.Transport)
			defer closeClient()
			f.Begin("first", sessionName)
			f.Put("p/.members/h1", `{"node":"h1"}`, "first")
			k := New(Config{Client: consul.New(client, nil), Node: test.nodeName, Prefix: "p", SessionTTL: ttl, Logger: hclog.NewNullLogger()})
			require.NoError(t, k.identify(t.Context()))
			k.agent.Remote, k.lastSession = "10.0.0.1:8500", test.lastSession
			require.ErrorIs(t, k.evictPrevious(t.Context()), test.want, name)
			assert.Equal(t, test.want != nil, slices.Contains(f.Sessions(), "first"), "the session lives: %s", name)
		})
	}
}

// Another machine's session has this node's name. Only waiting shows whether that machine is alive, or is an earlier
// installation of this host.
func TestAnotherMachinesSessionIsAwaited(t *testing.T) {
	for _, lives := range []bool{false, true} {
		watched(t, func(t *testing.T) {
			f := simconsul.New(t)
			client, closeClient := f.Client(consul.Transport)
			defer closeClient()
			f.Begin("first", sessionName)
			f.Put("p/.members/h1", `{"node":"h1","consul_agent":{"id":"a","address":"10.0.0.1:8301"}}`, "first")
			f.On(agentIs("h1", "b", "10.0.0.2"))
			if !lives {
				time.AfterFunc(2*ttl, func() { f.Destroy("first") })
			}
			k := New(Config{Client: consul.New(client, nil), Prefix: "p", SessionTTL: ttl, Logger: hclog.NewNullLogger()})
			_, err := k.establish(t.Context())
			if !lives {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, ErrNodeTaken)
			assert.Equal(t, []string{"first"}, f.Sessions())
		})
	}
}

// An agent could never get a session in another datacenter than that of its Consul agent.
func TestAnotherDatacenterEndsTheKeeper(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.NotContains(t, r.URL.Path, "/v1/session/create")
		if r.URL.Path != "/v1/agent/self" {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		_, _ = io.WriteString(w, `{"Config":{"NodeName":"h1","Datacenter":"dc1"}}`)
	}))
	defer server.Close()
	var flags consul.Flags
	fs := flag.NewFlagSet("agent", flag.ContinueOnError)
	flags.Register(fs)
	require.NoError(t, fs.Parse([]string{"-datacenter=dc2"}))
	client, err := flags.Connect(server.URL, "", hclog.NewNullLogger())
	require.NoError(t, err)
	keeper := New(Config{Client: client, Prefix: "p", Service: "s", SessionTTL: ttl, CheckTTL: 3 * time.Second, Logger: hclog.NewNullLogger()})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.ErrorIs(t, keeper.Run(ctx), consul.ErrDatacenter)
}

func TestNoRestartAfterTheConsulAgentHasChanged(t *testing.T) {
	for name, test := range map[string]struct {
		id, addr string
		want     error
	}{
		"the same":        {"a", "10.0.0.1", nil},
		"another node ID": {"b", "10.0.0.1", ErrIdentityChanged},
		"another address": {"a", "10.0.0.2", ErrIdentityChanged},
	} {
		t.Run(name, func(t *testing.T) {
			watched(t, func(t *testing.T) {
				f := simconsul.New(t)
				client, closeClient := f.Client(consul.Transport)
				defer closeClient()
				f.On(agentIs("h1", "a", "10.0.0.1"))
				k := New(Config{Client: consul.New(client, nil), Prefix: "p", SessionTTL: ttl, Logger: hclog.NewNullLogger()})
				var running sync.WaitGroup
				defer running.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				running.Go(func() { assert.NoError(t, k.Run(ctx)) })
				synctest.Sleep(time.Second)
				f.On(agentIs("h1", test.id, test.addr))
				k.Rest(ctx)
				require.ErrorIs(t, k.AnnounceRestart(ctx, true), test.want)
			})
		})
	}
}

func TestNewNodeIDIsLoggedAlthoughTheRegistrationFails(t *testing.T) {
	watched(t, func(t *testing.T) {
		f := simconsul.New(t)
		client, closeClient := f.Client(consul.Transport)
		defer closeClient()
		var log strings.Builder
		k := New(Config{
			Client: consul.New(client, nil), Prefix: "p", Service: "s", SessionTTL: ttl, CheckTTL: 5 * time.Second,
			Logger: hclog.New(&hclog.LoggerOptions{Output: &log}),
		})
		f.On(agentIs("h1", "a", "10.0.0.1"))
		require.NoError(t, k.identify(t.Context()))

		f.On(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == register {
				panic(http.ErrAbortHandler)
			}
			return agentIs("h1", "b", "10.0.0.1")(w, r) || simconsul.Answer(http.StatusNotFound, "text/plain", "Unknown check ID")(w, r)
		})
		stale := false
		for range 3 {
			require.Error(t, k.check.pass(t.Context(), &stale))
		}
		assert.Equal(t, 1, strings.Count(log.String(), "has a new node ID"))
	})
}
