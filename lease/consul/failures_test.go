package consul

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Each request that Consul refuses or does not answer counts for its operation.
func TestFailures(t *testing.T) {
	noEnvironment(t)
	status := http.StatusInternalServerError
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(status)
	}))
	defer server.Close()
	client, err := new(Flags).Connect(server.URL, "", hclog.NewNullLogger())
	require.NoError(t, err)
	defer client.Close()
	keys := kv.NewKeys("p")
	for operation, request := range map[Operation]func(context.Context) error{
		operationWatch: func(ctx context.Context) error {
			_, err := client.list(ctx, keys.Folder(), 7, time.Second, time.Second)
			return err
		},
		operationRead:  func(ctx context.Context) error { _, err := client.ReadLock(ctx, "p/a/.lock"); return err },
		operationWrite: func(ctx context.Context) error { _, err := client.Commit(ctx, Set("p/a/pin", nil)); return err },
		operationRenew: func(ctx context.Context) error { return client.RenewSession(ctx, "id") },
		operationSession: func(ctx context.Context) error {
			_, err := client.CreateSession(ctx, "name", "", time.Minute)
			return err
		},
		operationCheck: func(ctx context.Context) error { return client.PassCheck(ctx, "id", time.Second) },
		operationAgent: func(ctx context.Context) error { _, err := client.Agent(ctx); return err },
	} {
		before := client.Failures.Counts()
		require.Error(t, request(t.Context()))
		before[operation]++
		require.Equal(t, before, client.Failures.Counts(), operation.String())
	}
	before := client.Failures.Counts()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, client.RenewSession(ended, "id"))
	status = http.StatusNotFound
	require.Error(t, client.RenewSession(t.Context(), "id"))
	require.Equal(t, before, client.Failures.Counts(), "nobody waits for an answer, or it is one")
}
