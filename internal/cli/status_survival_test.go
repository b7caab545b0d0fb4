package cli

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
)

// fakeServers is a Consul in which h1, at 192.168.0.1, holds an address and h2 is its standby.
type fakeServers struct {
	peers  string
	status int // of autopilot's health
	health string
}

// ask runs status, and also returns how often it has asked for autopilot's health.
func (f fakeServers) ask(t *testing.T, args string) (code int, out string, asked int32) {
	mux := http.NewServeMux()
	mux.Handle("/", serveKV(t,
		pair{"web/.members/h1", []byte(`{"node":"h1","vips":{"10.0.0.1":100},"consul_agent":{"address":"192.168.0.1:8301"}}`), "s1"},
		pair{"web/.members/h2", []byte(`{"node":"h2","vips":{"10.0.0.1":100}}`), "s2"},
		pair{"web/10.0.0.1/.lock", []byte(`{"state":"held","node":"h1","session":"s1"}`), "s1"},
	).Config.Handler)
	var count atomic.Int32
	mux.HandleFunc("/v1/status/peers", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, f.peers) })
	mux.HandleFunc("/v1/operator/autopilot/health", func(w http.ResponseWriter, _ *http.Request) {
		count.Add(1)
		w.WriteHeader(f.status)
		fmt.Fprint(w, f.health)
	})
	s := httptest.NewServer(mux)
	defer s.Close()
	var b bytes.Buffer
	code = run(strings.Fields("status -prefix=web -http-addr="+s.URL+" "+args), &b, &b)
	return code, b.String(), count.Load()
}

func TestStatusRedundant(t *testing.T) {
	const (
		peers  = `["192.168.0.1:8300","192.168.0.2:8300","192.168.0.3:8300"]`
		health = `{"Servers":[{"Address":"192.168.0.1:8300","Voter":true,"SerfStatus":"alive"},` +
			`{"Address":"192.168.0.2:8300","Voter":true,"SerfStatus":"alive"},{"Address":"192.168.0.3:8300","Voter":%t,"SerfStatus":%q}]}`
		lost = "Consul would lose its quorum"
	)
	for name, test := range map[string]struct {
		fakeServers
		verdict, reason string
		asked           int32
	}{
		"all vote":      {fakeServers{peers, 200, fmt.Sprintf(health, true, "alive")}, "yes", "", 1},
		"one is off":    {fakeServers{peers, 429, fmt.Sprintf(health, true, "failed")}, "no", lost, 1},
		"no voter yet":  {fakeServers{peers, 200, fmt.Sprintf(health, false, "alive")}, "no", lost, 1},
		"a client":      {fakeServers{peers: `["192.168.0.9:8300"]`}, "yes", "", 0},
		"no permission": {fakeServers{peers, 403, "Permission denied"}, "unknown", "the ACL token lacks operator", 1},
		"a new leader":  {fakeServers{peers, 200, `{}`}, "unknown", "has not examined them yet", 1},
		"no peers":      {fakeServers{peers: `[]`}, "unknown", "not from Consul", 0},
	} {
		t.Run(name, func(t *testing.T) {
			for _, args := range []string{"", "-json"} {
				code, out, asked := test.ask(t, args)
				assert.Equal(t, exitOK, code, args)
				assert.NotContains(t, out, "surviv", args)
				assert.Zero(t, asked, args)
			}
			for _, args := range []string{"-redundant", "-redundant -json", "-redundant 10.0.0.1", "10.0.0.1", "10.0.0.1 -json"} {
				code, out, asked := test.ask(t, args)
				assert.Equal(t, test.verdict == "no" && strings.Contains(args, "-redundant"), code == exitFailure, args)
				assert.Contains(t, out, test.reason, args)
				assert.Equal(t, test.asked, asked, args)
				assert.Equal(t, strings.HasSuffix(args, "-json"), strings.Contains(out, `"verdict": "`+test.verdict), args)
				assert.Equal(t, strings.HasSuffix(args, "10.0.0.1") && test.verdict != "no", strings.Contains(out, "Next in line: h2."), args)
			}
		})
	}
}

func TestStatusRedundantAlsoNamesAMissingOwner(t *testing.T) {
	var stdout, stderr bytes.Buffer
	assert.Equal(t, exitFailure, run([]string{"status", "-redundant", "-prefix=web", "-http-addr=" + locksInEveryState(t).URL}, &stdout, &stderr))
	assert.Regexp(t, `^consul-vip: no owner: 10.0.0.3, .*; no failover: 10.0.0.10 \(it is pinned\)\n$`, stderr.String())
}

func TestStatusRedundantNeedsOneAnswerOfConsul(t *testing.T) {
	for _, flag := range []string{"-watch", "-local"} {
		var out bytes.Buffer
		assert.Equal(t, exitUsage, run([]string{"status", "-redundant", flag}, &out, &out))
		assert.Contains(t, out.String(), "-redundant cannot be combined with "+flag)
	}
}
