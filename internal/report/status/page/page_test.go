package page

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func newMux(s Source) *http.ServeMux {
	mux := http.NewServeMux()
	New(s, hclog.NewNullLogger()).Register(mux)
	return mux
}

// get returns the answer to a request for the page.
func get(t *testing.T, s Source, path string) (*http.Response, string) {
	t.Helper()
	w := httptest.NewRecorder()
	newMux(s).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	body, err := io.ReadAll(w.Result().Body)
	require.NoError(t, err)
	return w.Result(), string(body)
}

// TestCompleteWithoutScripts reads the page as a browser without scripts does.
func TestCompleteWithoutScripts(t *testing.T) {
	answer, body := get(t, newFakeSource(healthy(1000)), "/")
	require.Equal(t, http.StatusOK, answer.StatusCode)
	assert.Equal(t, 1000, strings.Count(body, `<th scope="row">10.77.`))
	assert.Contains(t, body, "1,000 held")
	assert.Contains(t, body, `<noscript><meta http-equiv="refresh"`)
	assert.NotContains(t, body, "hidden")
}

func TestFilterWithoutScripts(t *testing.T) {
	_, body := get(t, newFakeSource(healthy(30)), "/?q=H2+10.77.0.2")
	assert.Equal(t, 19, strings.Count(body, "<tr hidden"), "all but 10.77.0.2 and 10.77.0.20 to 29")
	assert.Contains(t, body, `value="H2 10.77.0.2"`)
}

func TestHeaders(t *testing.T) {
	for path, cache := range map[string]string{"/": "no-store", "/page.css": "no-cache", "/page.js": "no-cache", "/icon.svg": "no-cache"} {
		answer, _ := get(t, newFakeSource(healthy(1)), path)
		assert.Equal(t, http.StatusOK, answer.StatusCode, path)
		assert.Equal(t, policy, answer.Header.Get("Content-Security-Policy"), path)
		assert.Equal(t, "nosniff", answer.Header.Get("X-Content-Type-Options"), path)
		assert.Equal(t, "no-referrer", answer.Header.Get("Referrer-Policy"), path)
		assert.Equal(t, cache, answer.Header.Get("Cache-Control"), path)
	}
}

func TestOnlyReads(t *testing.T) {
	for _, path := range []string{"/", "/events", "/page.js"} {
		w := httptest.NewRecorder()
		newMux(newFakeSource(healthy(1))).ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
		assert.Equal(t, http.StatusMethodNotAllowed, w.Code, path)
	}
}

func TestNoView(t *testing.T) {
	s := newFakeSource(nil)
	s.fail(errors.New("the agent is ending"))
	for _, path := range []string{"/", "/events"} {
		answer, body := get(t, s, path)
		assert.Equal(t, http.StatusServiceUnavailable, answer.StatusCode, path)
		assert.Equal(t, "no status: the agent is ending\n", body, path)
	}
}
