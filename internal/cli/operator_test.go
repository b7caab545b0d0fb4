package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCommandsInAnOutage(t *testing.T) {
	serve := func(h http.HandlerFunc) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.URL
	}
	leaderless := serve(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "No cluster leader", http.StatusInternalServerError)
	})
	frozen := serve(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	for reason, flags := range map[string]string{
		": No cluster leader;":  "-http-addr=" + leaderless,
		"timed out after 50ms;": "-timeout=50ms -http-addr=" + frozen,
		"no such file":          "-http-addr=unix://" + t.TempDir() + "/none",
	} {
		for _, command := range []string{"status", "status 10.0.0.1", "members", "pools", "history", "move 10.0.0.1", "unpin 10.0.0.1", "release 10.0.0.1", "drain", "undrain -node=h1"} {
			var out bytes.Buffer
			assert.Equal(t, exitFailure, run(strings.Fields(command+" "+flags), &out, &out), command)
			assert.Regexp(t, "^consul-vip: Consul does not answer: .*`consul-vip status -local`", out.String(), command)
			assert.Contains(t, out.String(), reason, command)
			assert.NotContains(t, out.String(), "Unexpected response code", command)
		}
	}

	var out bytes.Buffer
	denying := serve(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "Permission denied", http.StatusForbidden) })
	assert.Equal(t, exitFailure, run([]string{"status", "-http-addr=" + denying}, &out, &out))
	assert.NotContains(t, out.String(), "does not answer")
}

func TestCommandsAskWhetherConsulNeedsTLS(t *testing.T) {
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()
	for address, asks := range map[string]bool{
		closed.URL:                      true,
		secure.Listener.Addr().String(): true,
		secure.URL:                      false,
		"https://" + closed.Listener.Addr().String(): false,
	} {
		var out bytes.Buffer
		assert.Equal(t, exitFailure, run([]string{"status", "-http-addr=" + address}, &out, &out))
		assert.Equal(t, asks, strings.Contains(out.String(), "; does Consul need TLS?"), out.String())
	}
}

func TestNextInLineIsFit(t *testing.T) {
	held := pair{"web/10.0.0.1/.lock", []byte(`{"state":"held","node":"h1","session":"s1"}`), "s1"}
	owner := pair{"web/.members/h1", []byte(`{"node":"h1","vips":{"10.0.0.1":100}}`), "s1"}
	unfit := pair{"web/.members/h2", []byte(`{"node":"h2","vips":{"10.0.0.1":2102},"unfit":{"check web: status 500":["10.0.0.1"]}}`), "s2"}
	fit := pair{"web/.members/h3", []byte(`{"node":"h3","vips":{"10.0.0.1":100}}`), "s3"}
	const last = "\n  If no node is fit, it may go to h2.\n  h2 is not fit: check web: status 500.\n"
	for want, pairs := range map[string][]pair{
		"  Next in line: h3." + last:            {held, owner, unfit, fit},
		"  No fit node is next in line." + last: {unfit},
		"  h1 holds its lock.\n  It would not survive the death of h1: h2 is not fit." + last: {held, owner, unfit},
	} {
		var out bytes.Buffer
		code := run([]string{"status", "10.0.0.1", "-prefix=web", "-http-addr=" + serveKV(t, pairs...).URL}, &out, &out)
		assert.Equal(t, pairs[0].Key == held.Key, code == exitOK, "only a missing owner is a failure")
		assert.Contains(t, out.String(), want)
	}
}

func TestMembersNamesWhatDiffers(t *testing.T) {
	member := func(node, settings string) pair {
		return pair{"web/.members/" + node, []byte(`{"node":"` + node + `","vips":{"10.0.0.1":100}` + settings + "}"), "s" + node}
	}
	const usual, other = `,"settings":{"require":"[web]","bind":"true"}`, `,"settings":{"require":"[]","bind":"true","later":"x"}`
	members := func(flag string, pairs ...pair) string {
		var out bytes.Buffer
		assert.Equal(t, exitOK, run([]string{"members", flag, "-prefix=web", "-http-addr=" + serveKV(t, pairs...).URL}, &out, &out))
		return out.String()
	}
	all := []pair{member("h1", usual), member("h2", usual), member("h3", other), member("older", "")}
	assert.Regexp(t, `\nh1 .* -\nh2 .* -\nh3 .* require is \[\] here, and \[web\] on h1,h2\nolder .* -\n$`, members("-json=false", all...))
	assert.Regexp(t, `\nh2 .* require is \[web\] here, and \[\] on h3\nh3 .* require is`, members("-json=false", all[1:]...), "no majority")
	assert.Contains(t, strings.Join(strings.Fields(members("-json", all...)), ""), `"differs":[{"key":"require","value":"[]","others":{"[web]":["h1","h2"]}}]`)
}
