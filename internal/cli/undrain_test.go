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
)

// An agent that Nomad's drain has stopped deletes its member key, and a killed one leaves the key without a session.
func TestUndrainSaysWhereNoAgentRuns(t *testing.T) {
	keys := []pair{
		{"web/.members/h1", []byte(`{"node":"h1"}`), "s1"},
		{"web/.members/killed", []byte(`{"node":"killed"}`), ""},
		{"web/.drain/h1", nil, ""},
		{"web/.drain/killed", nil, ""},
		{"web/.drain/stopped", nil, ""},
	}
	const nomad = ". Under Nomad, run this on that host: nomad node eligibility -self -enable\n"
	for _, test := range []struct {
		node     string
		filtered bool // ACLs hide some keys
		want     string
	}{
		{"h1", false, "h1 may take addresses again\n"},
		{"stopped", false, "stopped is no longer drained, but no agent runs there, or it has not reached Consul yet" + nomad},
		{"killed", false, "killed is no longer drained, but no agent runs there, or it has not reached Consul yet" + nomad},
		{"stopped", true, "stopped may take addresses again\n"},
	} {
		consul := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Consul-Index", "9")
			w.Header().Set("X-Consul-LastContact", "0")
			w.Header().Set("X-Consul-Results-Filtered-By-ACLs", fmt.Sprint(test.filtered))
			var answer any = keys
			if r.Method != http.MethodGet {
				answer = json.RawMessage(`{"Results":[{"KV":{"ModifyIndex":9}}]}`) // of the transaction
			}
			_ = json.NewEncoder(w).Encode(answer)
		}))
		t.Cleanup(consul.Close)
		var out bytes.Buffer
		assert.Equal(t, exitOK, run(strings.Fields("undrain -prefix=web -http-addr="+consul.URL+" -node="+test.node), &out, &out), test)
		assert.Equal(t, test.want, out.String(), test)
	}
}

func TestUndrainFailsIfALookalikeStaysDrained(t *testing.T) {
	consul := serveKV(t,
		pair{"web/.members/h1", []byte(`{"node":"h1"}`), "s1"}, pair{"web/.drain/h1", nil, ""},
		pair{"web/.members/h1.dc2", []byte(`{"node":"h1.dc2"}`), "s3"},
		pair{"web/.members/h2", []byte(`{"node":"h2"}`), "s4"})
	for node, fails := range map[string]bool{"H1": true, "h1.example.org": true, "h1.dc2": false, "h2": false, "h2.example.org": false, "h3": false} {
		var out bytes.Buffer
		code := run(strings.Fields("undrain -prefix=web -http-addr="+consul.URL+" -node="+node), &out, &out)
		if fails {
			assert.Equal(t, exitFailure, code, node)
			assert.Contains(t, out.String(), "there is no member "+node+"; did you mean h1?")
		} else {
			assert.Equal(t, exitOK, code, "%s: %s", node, &out)
		}
	}
}

// After a reboot, the drained host's agent may not have joined yet.
func TestUndrainFailsIfALookalikeIsDrainedAndAway(t *testing.T) {
	consul := serveKV(t, pair{"web/.drain/h1", nil, ""})
	var out bytes.Buffer
	assert.Equal(t, exitFailure, run(strings.Fields("undrain -prefix=web -node=h1.example.org -http-addr="+consul.URL), &out, &out), &out)
}
