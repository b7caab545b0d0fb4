package examples_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// post is a request that a webhook has received.
type post struct{ method, uri, contentType, body string }

// startWebhook starts a server that answers with a status, and returns its URL and its requests.
func startWebhook(t *testing.T, status int) (string, <-chan post) {
	t.Helper()
	posts := make(chan post, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		posts <- post{r.Method, r.RequestURI, r.Header.Get("Content-Type"), string(body)}
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return server.URL, posts
}

// runWebhook runs webhook.sh for an event of h2, with these further variables.
func runWebhook(t *testing.T, url string, env ...string) (string, error) {
	t.Helper()
	needs.Program(t, "curl")
	needs.Program(t, "jq")
	cmd := exec.CommandContext(t.Context(), "./webhook.sh")
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"), "WEBHOOK_URL=" + url, "WEBHOOK_TIMEOUT=120", // for a busy machine
		"CONSUL_VIP_HOOK_EVENT=acquired", "CONSUL_VIP_HOOK_NODE=h2",
	}, env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestWebhookKeepsTextAsText(t *testing.T) {
	touched := filepath.Join(t.TempDir(), "touched")
	for _, reason := range []string{
		"move requested, by ann@h1",
		`","event":"lost","x":"\`,
		"'; touch " + touched + "; ' $(touch " + touched + ") `touch " + touched + "` *",
		"<!channel> %s \\(env.PATH) größer\t\n",
	} {
		url, posts := startWebhook(t, http.StatusNoContent)
		out, err := runWebhook(t, url+"/hook?key=[1-2]&b=c",
			"CONSUL_VIP_HOOK_ADDRESS=10.77.0.100", "CONSUL_VIP_HOOK_PREVIOUS_NODE=h1", "CONSUL_VIP_HOOK_REASON="+reason)
		require.NoError(t, err, out)
		require.Len(t, posts, 1)
		got := <-posts
		require.Equal(t, post{http.MethodPost, "/hook?key=[1-2]&b=c", "application/json", got.body}, got)
		want, err := json.Marshal(map[string]any{
			"text": "h2: acquired 10.77.0.100", "event": "acquired", "node": "h2", "addresses": []string{"10.77.0.100"},
			"previous_node": "h1", "reason": reason,
		})
		require.NoError(t, err)
		require.JSONEq(t, string(want), got.body)
		require.NoFileExists(t, touched)
	}
}

func TestWebhookOfAGroup(t *testing.T) {
	url, posts := startWebhook(t, http.StatusOK)
	out, err := runWebhook(t, url, "CONSUL_VIP_HOOK_ADDRESS=", "CONSUL_VIP_HOOK_ADDRESSES=10.77.0.100 fd77::100")
	require.NoError(t, err, out)
	require.Len(t, posts, 1)
	require.Contains(t, (<-posts).body, `"addresses":["10.77.0.100","fd77::100"]`)
}

func TestWebhookFails(t *testing.T) {
	url, posts := startWebhook(t, http.StatusForbidden)
	for _, bad := range []string{"", "chat", url + "/a b", url + "/\"\nverbose", url + `/\`} {
		out, err := runWebhook(t, bad)
		require.Error(t, err, "%q", bad)
		require.Contains(t, out, "WEBHOOK_URL must be")
	}
	require.Empty(t, posts)

	out, err := runWebhook(t, url+"/secret")
	require.Error(t, err)
	require.Contains(t, out, "403")
	require.NotContains(t, out, "secret", "the agent logs this output")
}

func TestWebhookPassesShellcheck(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), needs.Program(t, "shellcheck"), "webhook.sh").CombinedOutput()
	require.NoError(t, err, "%s", out)
}
