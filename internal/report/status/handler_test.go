package status

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/liveness"
)

func TestHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loops := liveness.New()
		watch := loops.Add("watch")
		h := handler(&agent{}, loops)
		code, body := get(h, "/healthz")
		require.Equal(t, http.StatusOK, code, body)

		watch.Turn(time.Second)
		time.Sleep(3 * time.Second)
		code, body = get(h, "/healthz")
		require.Equal(t, http.StatusServiceUnavailable, code)
		require.Equal(t, "stuck: watch (late by 2s)\n", body)

		watch.Turn(time.Second)
		code, _ = get(h, "/healthz")
		require.Equal(t, http.StatusOK, code)
	})
}

func TestReady(t *testing.T) {
	code, body := get(handler(&agent{ready: errors.New("no session")}, nil), "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Equal(t, "no session\n", body)
	code, _ = get(handler(&agent{}, nil), "/readyz")
	require.Equal(t, http.StatusOK, code)
}

func TestStatus(t *testing.T) {
	code, body := get(handler(&agent{snapshot: Snapshot{Node: "h1", Hold: time.Second, Addresses: []Address{{VIP: "10.0.0.1", Serving: true}}}}, nil), "/v1/status")
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{"cluster": [], "local": {
		"node": "h1", "version": "", "prefix": "", "started": "0001-01-01T00:00:00Z", "consul": {"answers": false},
		"addresses": [{"vip": "10.0.0.1", "state": "", "lock": "", "eligible": false}],
		"checks": null, "host_checks": null, "transitions": null
	}}`, body)
	code, body = get(handler(&agent{failed: errors.New("the agent is busy")}, nil), "/v1/status")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Equal(t, "no status: the agent is busy\n", body)
}

func TestReadOnly(t *testing.T) {
	for _, path := range []string{"/metrics", "/healthz", "/readyz", "/v1/status"} {
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodDelete} {
			w := httptest.NewRecorder()
			handler(&agent{}, nil).ServeHTTP(w, httptest.NewRequest(method, path, nil))
			require.Equal(t, http.StatusMethodNotAllowed, w.Code, method+" "+path)
		}
	}
}

func TestMetricsOnly(t *testing.T) {
	h := MetricsOnly(handler(&agent{}, nil))
	for _, path := range []string{"/metrics", "/healthz", "/readyz"} {
		code, body := get(h, path)
		require.Equal(t, http.StatusOK, code, "%s: %s", path, body)
	}
	for _, path := range []string{"/", "/events", Path} {
		code, body := get(h, path)
		require.Equal(t, http.StatusNotFound, code, path)
		require.Contains(t, body, "add an http block", path)
	}
}
