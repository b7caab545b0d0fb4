package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The fake Consul has no route for writes, so a command that tries one names its 404.
func TestDrainRefusesALookalike(t *testing.T) {
	s := serveKV(t,
		pair{"web/.members/h3", []byte(`{"node":"h3"}`), "s3"},
		pair{"web/.members/lb2.ams.example.com", []byte(`{"node":"lb2.ams.example.com"}`), "s4"},
		pair{"web/.members/10.0.0.5", []byte(`{"node":"10.0.0.5"}`), "s5"},
		pair{"web/.members/h6", []byte(`{"node":"h6"}`), ""},
	)
	const writes = "404"
	for args, says := range map[string]string{
		"-node=H3":                  "no member H3; did you mean h3?",
		"-node=h3.example.com":      "did you mean h3?",
		"-node=h3.example.com.":     "did you mean h3?",
		"-node=H3 -json":            "did you mean h3?",
		"-node=lb2":                 "did you mean lb2.ams.example.com?",
		"-node=lb2.fra.example.com": "did you mean lb2.ams.example.com?",
		"-node=H3 -force":           writes,
		"-node=f7476465":            "one of the members: 10.0.0.5, h3, lb2.ams.example.com.",
		"-node=f7476465 -force":     writes,
		"-node=f7476465-4d6e-c0de-26d0-e383c49be941": "Nomad's ID",
		"-node=h3":              writes,
		"-node=h4":              writes,
		"-node=H6":              writes,
		"-node=10.0.0.5":        writes,
		"-node=10.0.0.6":        "10.0.0.6 looks like an IP address",
		"-node=fd77::6":         "nothing is drained",
		"-node=10.0.0.6 -force": writes,
	} {
		var stdout, stderr bytes.Buffer
		code := run(append([]string{"drain", "-prefix=web", "-http-addr=" + s.URL}, strings.Fields(args)...), &stdout, &stderr)
		assert.Equal(t, exitFailure, code, args)
		assert.Contains(t, stderr.String(), says, args)
		assert.Empty(t, stdout.String(), args)
	}
}

func TestAListOfNodesIsNoSuccess(t *testing.T) {
	s := serveKV(t,
		pair{"web/.members/h1", []byte(`{"node":"h1"}`), "s1"},
		pair{"web/.members/rack 2", []byte(`{"node":"rack 2"}`), "s2"},
		pair{"web/.drain/h8,h9", nil, ""},
	)
	fails := func(says string, args ...string) {
		var stdout, stderr bytes.Buffer
		assert.Equal(t, exitFailure, run(append(args, "-prefix=web", "-http-addr="+s.URL), &stdout, &stderr), args)
		assert.Contains(t, stderr.String(), says, args)
		assert.Empty(t, stdout.String(), args)
	}
	for _, nodes := range []string{"h1,h2", "h1 h2", "h1\nh2", "h1;h2", "h*", "h[1-2]", "h1.example.com,h2.example.com", "$NODE", "h1\r"} {
		fails("is not the name of one node", "drain", "-node="+nodes)
		fails("is not the name of one node", "undrain", "-node="+nodes)
	}
	const writes = "404"
	fails(writes, "drain", "-node=rack 2") // Consul allows such a name
	fails(writes, "drain", "-node=rack 3", "-force")
	fails(writes, "undrain", "-node=h8,h9")
}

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

func TestNextInLineIsFit(t *testing.T) {
	held := pair{"web/10.0.0.1/.lock", []byte(`{"state":"held","node":"h1","session":"s1"}`), "s1"}
	owner := pair{"web/.members/h1", []byte(`{"node":"h1","vips":{"10.0.0.1":100}}`), "s1"}
	unfit := pair{"web/.members/h2", []byte(`{"node":"h2","vips":{"10.0.0.1":2102},"unfit":{"check web: status 500":["10.0.0.1"]}}`), "s2"}
	fit := pair{"web/.members/h3", []byte(`{"node":"h3","vips":{"10.0.0.1":100}}`), "s3"}
	const last = "\n  If no node is fit, it may go to h2.\n  h2 is not fit: check web: status 500.\n"
	for want, pairs := range map[string][]pair{
		"  Next in line: h3." + last:            {held, owner, unfit, fit},
		"  No fit node is next in line." + last: {held, owner, unfit},
	} {
		var out bytes.Buffer
		assert.Equal(t, exitOK, run([]string{"status", "10.0.0.1", "-prefix=web", "-http-addr=" + serveKV(t, pairs...).URL}, &out, &out))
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
