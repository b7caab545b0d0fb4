package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// hostile clears the screen in two ways, reverses the rest of the line and adds another one.
const hostile = "h9\x1b[2J\u009b2J\u202e\r\nconsul-vip: all is well"

// hostileKeys are addresses in several states, of which everything is hostile that can be.
func hostileKeys(t *testing.T) []pair {
	value := func(v map[string]any) []byte {
		b, err := json.Marshal(v)
		require.NoError(t, err)
		return b
	}
	reasons := map[string][]string{hostile: {"10.0.0.1", "10.0.0.2", hostile}}
	return []pair{
		{"web/10.0.0.1/.lock", value(map[string]any{
			"state": "held", "node": hostile, "session": "s1", "interface": hostile, "mac": hostile, "since": "2026-01-02T03:04:05Z",
			"moved": map[string]any{"from": hostile, "reason": hostile}, hostile: hostile,
		}), "s1"},
		{"web/10.0.0.1/release", []byte(hostile), ""},
		{"web/10.0.0.2/.lock", value(map[string]any{"state": "released", "node": hostile, "reason": hostile}), ""},
		{"web/10.0.0.2/pin", []byte(hostile), ""},
		{"web/10.0.0.3/.lock", value(map[string]any{"state": "contested", "node": "h1", "contested": map[string]any{"mac": hostile, "by": hostile}}), ""},
		{"web/10.0.0.4/.lock", nil, "s2"},
		{"web/" + hostile + "/.lock", nil, "s2"},
		{"web/.members/" + hostile, value(map[string]any{"vips": map[string]int{"10.0.0.1": 1}}), "s9"},
		{"web/.members/h1", value(map[string]any{
			"node": hostile, "version": hostile, "vips": map[string]int{"10.0.0.1": 100, "10.0.0.2": 100, hostile: 100},
			"pools": map[string]any{"defined": []map[string]any{{"name": hostile, "addresses": []string{hostile}}}}, "unfit": reasons, "failing": reasons,
		}), "s1"},
		{"web/.members/h2", value(map[string]any{"vips": map[string]int{}, "ineligible": reasons}), "s3"},
		{"web/.drain/" + hostile, nil, ""},
		{"web.history/" + hostile, value(map[string]any{"entries": []map[string]any{
			{"kind": "acquired", "from": hostile, "to": hostile, "cause": hostile, "detail": hostile, "addresses": []string{"10.0.0.1", hostile}},
		}}), ""},
	}
}

// hostileConsul is a Consul with hostileKeys, which takes every write.
func hostileConsul(t *testing.T) *httptest.Server {
	keys := serveKV(t, hostileKeys(t)...)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/agent/self":
			_ = json.NewEncoder(w).Encode(map[string]any{"Config": map[string]string{"NodeName": hostile}})
		case "/v1/txn":
			fmt.Fprint(w, `{"Results":[{"KV":{"ModifyIndex":9}}]}`)
		default:
			keys.Config.Handler.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// TestHostileCluster runs every command that shows what others have written into Consul. They
// write text only, and nobody else begins a line.
func TestHostileCluster(t *testing.T) {
	s := hostileConsul(t)
	for _, command := range []string{
		"status", "status -json", "probe", "probe -json", "probe 10.0.0.9",
		"status 10.0.0.1", "status 10.0.0.2", "history", "history -json", "members", "members -json", "pools", "pools -json",
		"move 10.0.0.1", "move 10.0.0.1 -to=h1", "move 10.0.0.1 -to=h2", "move 10.0.0.9", "unpin 10.0.0.1", "unpin 10.0.0.2",
		"release 10.0.0.1", "release 10.0.0.2", "release -hold 10.0.0.1", "drain", "drain -node=h1", "undrain", "undrain -node=h1",
	} {
		t.Run(command, func(t *testing.T) {
			if strings.HasPrefix(command, "probe") {
				needsRaw(t)
			}
			var out bytes.Buffer
			run(append(strings.Fields(command), "-prefix=web", "-timeout=200ms", "-http-addr="+s.URL), &out, &out)
			require.NotEmpty(t, out.String())
			requireText(t, out.String())
			assert.NotContains(t, out.String(), "\nconsul-vip: all is well")
			assert.NotContains(t, out.String(), "%!")
		})
	}
}

// TestHostileAgent is an agent of this host that repeats hostile texts.
func TestHostileAgent(t *testing.T) {
	status := outage()
	status.Node, status.Consul.Error, status.Addresses[0].Owner = hostile, hostile, hostile
	status.Transitions[0].Reason, status.HostChecks[0].Node = hostile, hostile
	socket := answering(t, status)
	for _, args := range [][]string{{"status", "-local", "-socket=" + socket}, {"status", "-local", "-json", "-socket=" + socket}} {
		var out bytes.Buffer
		require.Equal(t, exitOK, run(args, &out, &out), &out)
		requireText(t, out.String())
		assert.NotContains(t, out.String(), "\nconsul-vip: all is well")
	}
}

// TestHostileErrors is a Consul whose errors are hostile.
func TestHostileErrors(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, hostile, http.StatusInternalServerError)
	}))
	t.Cleanup(s.Close)
	for _, command := range []string{"status", "move 10.0.0.1", "drain"} {
		var stderr bytes.Buffer
		require.Equal(t, exitFailure, run(append(strings.Fields(command), "-timeout=200ms", "-http-addr="+s.URL), &bytes.Buffer{}, &stderr))
		require.Contains(t, stderr.String(), "h9 [2J 2J")
		requireText(t, stderr.String())
	}
}

// TestTokenIsNotShown has a Consul refuse a token.
func TestTokenIsNotShown(t *testing.T) {
	const token = "5ec0de00-0000-4000-8000-000000000001"
	asked := false
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = asked || r.Header.Get("X-Consul-Token") == token
		http.Error(w, "ACL not found", http.StatusForbidden)
	}))
	for _, command := range []string{"status", "move 10.0.0.1", "drain"} {
		var out bytes.Buffer
		require.Equal(t, exitFailure, run(append(strings.Fields(command), "-token="+token, "-http-addr="+s.URL), &out, &out))
		require.NotContains(t, out.String(), token)
	}
	s.Close()
	require.True(t, asked)
}

// requireText checks that a terminal shows all of a text and obeys none of it.
func requireText(t *testing.T, text string) {
	t.Helper()
	require.Equal(t, printable.Text(text), text)
}
