package nomad

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests in integration/platform ask a real Nomad.

// answers returns an agent that shows the allocation to a token.
func answers(token, allocation string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/allocation/a1" || r.Header.Get("X-Nomad-Token") != token {
			http.Error(w, `rpc error: Unknown allocation "a1"`, http.StatusInternalServerError)
			return
		}
		_, _ = io.WriteString(w, allocation)
	}
}

func fails(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

// asTask gives the test the environment of a task, with agents at its socket and at NOMAD_ADDR.
func asTask(t *testing.T, taskAPI http.Handler, agent *httptest.Server) {
	t.Helper()
	t.Chdir(t.TempDir()) // the path of a socket must be short
	require.NoError(t, os.WriteFile("nomad_token", []byte("identity"), 0o600))
	l, err := net.Listen("unix", "api.sock")
	require.NoError(t, err)
	socket := &httptest.Server{Listener: l, Config: &http.Server{Handler: taskAPI}}
	socket.Start()
	t.Cleanup(socket.Close)
	t.Cleanup(agent.Close)
	for name, value := range map[string]string{"ALLOC_ID": "a1", "SECRETS_DIR": ".", "ADDR": agent.URL, "TOKEN": "token", "SKIP_VERIFY": ""} {
		t.Setenv("NOMAD_"+name, value)
	}
}

func TestWhatIsARestart(t *testing.T) {
	for name, tt := range map[string]struct {
		allocation string
		restarts   bool
	}{
		"restart":              {`{"DesiredStatus":"run","DesiredTransition":{"Migrate":null}}`, true},
		"update":               {`{"DesiredStatus":"stop","NextAllocation":"a2"}`, true},
		"job stop":             {`{"DesiredStatus":"stop"}`, false},
		"preemption":           {`{"DesiredStatus":"evict"}`, false},
		"drain":                {`{"DesiredStatus":"stop","DesiredTransition":{"Migrate":true}}`, false},
		"alloc stop, and eval": {`{"DesiredStatus":"stop","DesiredTransition":{"Migrate":true},"NextAllocation":"a2"}`, false},
		"no allocation":        {`{}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			asTask(t, answers("identity", tt.allocation), httptest.NewServer(answers("token", tt.allocation)))
			for _, ask := range []func(context.Context) (allocation, error){askTaskAPI, askHTTP} {
				a, err := ask(t.Context())
				require.NoError(t, err)
				assert.Equal(t, tt.restarts, a.restarts())
			}
		})
	}
}

func TestAStopHasNomadsReason(t *testing.T) {
	for allocation, want := range map[string]string{
		`{"DesiredStatus":"evict","DesiredDescription":"Preempted"}`:             "Preempted",
		`{"DesiredDescription":"migrated","DesiredTransition":{"Migrate":true}}`: "migrated (node drain or alloc stop)",
	} {
		asTask(t, answers("identity", allocation), httptest.NewServer(fails(http.StatusForbidden)))
		_, reason, err := Restarts(t.Context())
		require.NoError(t, err)
		assert.Equal(t, want, reason)
	}
}

func TestNoAnswerIsNoRestart(t *testing.T) {
	hangs := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	asTask(t, hangs, httptest.NewServer(hangs))
	restarts, _, err := Restarts(t.Context())
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	assert.False(t, restarts)
}

func TestCheckSaysWhatIsMissing(t *testing.T) {
	for name, tt := range map[string]struct {
		taskAPI, agent http.Handler
		start          func(http.Handler) *httptest.Server
		logs           string
	}{
		"nothing":       {fails(403), answers("token", "{}"), httptest.NewServer, `^$`},
		"only a token":  {answers("identity", "{}"), fails(403), httptest.NewServer, `INFO.*1\.6\.4.*NOMAD_TOKEN with read-job`},
		"a permission":  {answers("other", ""), answers("other", ""), httptest.NewServer, `WARN.*a policy with read-job for this job, or NOMAD_ADDR and a NOMAD_TOKEN`},
		"a server":      {fails(500), fails(500), httptest.NewServer, `WARN.*needs="an answer of Nomad's servers"`},
		"https":         {fails(500), fails(400), httptest.NewServer, `WARN.*with TLS https://`},
		"a certificate": {fails(500), answers("token", "{}"), httptest.NewTLSServer, `WARN.*Nomad's CA in NOMAD_CACERT`},
	} {
		t.Run(name, func(t *testing.T) {
			asTask(t, tt.taskAPI, tt.start(tt.agent))
			var log strings.Builder
			checkWithin(t.Context(), time.Hour, hclog.New(&hclog.LoggerOptions{Output: &log})) // every server answers, however late
			assert.Regexp(t, tt.logs, log.String())
		})
	}
}

func TestAccess(t *testing.T) {
	refuses := answers("other", "")
	for name, tt := range map[string]struct {
		taskAPI, agent http.Handler
		want           Access
	}{
		"a token":            {refuses, answers("token", "{}"), Access{HTTP: true}},
		"only the policy":    {answers("identity", "{}"), fails(403), Access{TaskAPI: true}},
		"neither":            {refuses, refuses, Access{}},
		"no server":          {fails(500), fails(500), Access{Outage: true}},
		"no server, and TLS": {fails(500), fails(400), Access{Outage: true}},
	} {
		t.Run(name, func(t *testing.T) {
			asTask(t, tt.taskAPI, httptest.NewServer(tt.agent))
			got := tryWithin(t.Context(), time.Hour).access()
			assert.Equal(t, got.HTTP, got.Needs == "", got.Needs)
			got.Needs = ""
			assert.Equal(t, tt.want, got)
		})
	}
}

func TestOnlyANamedAddressGetsTheToken(t *testing.T) {
	t.Setenv("NOMAD_ADDR", "")
	t.Setenv("NOMAD_TOKEN", "token")
	apis, err := Find([]netip.Addr{{}, netip.MustParseAddr("fe80::1"), netip.MustParseAddr("fd77::11")})
	require.NoError(t, err)
	var addresses []string
	for _, api := range apis {
		addresses = append(addresses, api.Address)
		assert.Empty(t, api.token)
	}
	assert.Equal(t, []string{"http://127.0.0.1:4646", "http://[fd77::11]:4646"}, addresses)
}

func TestTheTokenFollowsNoRedirect(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") }))
	defer other.Close()
	redirect := http.RedirectHandler(other.URL, http.StatusTemporaryRedirect)
	asTask(t, redirect, httptest.NewServer(redirect))
	_, _, err := Restarts(t.Context())
	require.ErrorContains(t, err, "307 Temporary Redirect")
}
