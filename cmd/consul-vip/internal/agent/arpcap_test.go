package agent

import (
	"bytes"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/fixture"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

func TestSenders(t *testing.T) {
	lock := func(node, session string, unbound bool) leasestate.Lock {
		return leasestate.Lock{Session: session, Record: leasestate.Record{Node: node, Session: session, Unbound: unbound}}
	}
	hosts, holders := senders(&leasestate.State{
		Members: map[string]leasestate.Member{"h3": {}, "h2": {}, "h5": {}},
		Former:  map[string]leasestate.Former{"h4": {}},
		Locks: map[string]leasestate.Lock{
			"a": lock("h3", "s3", false), "b": lock("h3", "s3", false), "of an owner that stops": lock("h1", "s1", false),
			"free": lock("h6", "", false), "unbound": lock("h2", "s2", true), "of consul lock": {Session: "other"},
		},
	})
	assert.Equal(t, []string{"h1", "h2", "h3", "h4", "h5"}, hosts)
	assert.Equal(t, []string{"h1", "h3"}, holders)
}

func TestTheLogSaysWhatTheCapCosts(t *testing.T) {
	var out bytes.Buffer
	cfg := fixture.Config(t, "", "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5", "fd00::1")
	cfg.MaxARPRate = 15
	logWorstCases(hclog.New(&hclog.LoggerOptions{Output: &out}), cfg)
	assert.Contains(t, out.String(), "frames_per_second=4 proof_of_each_address=9.5s proof_of_all=47.3s announcement_of_all=1.05s")
	assert.Contains(t, out.String(), "address_gone_within=8s taken_over_within=55.46s")
}
