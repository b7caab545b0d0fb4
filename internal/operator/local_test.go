package operator

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestInstanceBeside(t *testing.T) {
	type members = map[string]kv.ConsulAgent
	var (
		agent     = consul.Agent{NodeName: "h1", NodeID: "a", Gossip: netip.MustParseAddrPort("10.0.0.1:8301")}
		here      = agent.Identity()
		renamed   = kv.ConsulAgent{Node: "old", ID: "a", Address: here.Address}
		elsewhere = kv.ConsulAgent{Node: "h1", ID: "b", Address: "10.0.0.2:8301"}
	)
	for name, test := range map[string]struct {
		running, stopped members
		want, err        string
	}{
		"no instance":               {nil, nil, "h1", ""},
		"the agent's name":          {members{"h1": here, "web": here}, nil, "h1", ""},
		"no Consul agent is named":  {members{"h1": {}}, members{"web": here}, "h1", ""},
		"a configured name":         {members{"web": here, "h1": elsewhere}, members{"db": here}, "web", ""},
		"configured, agent renamed": {members{"web": renamed}, nil, "web", ""},
		"configured, and crashed":   {nil, members{"web": here}, "web", ""},
		"about to be renamed":       {members{"old": renamed}, nil, "", "old has not followed"},
		"renamed":                   {nil, members{"old": renamed}, "h1", ""},
		"several":                   {members{"web": here, "db": here}, nil, "", "several members use the local Consul agent: db, web"},
		"on a copy":                 {members{"h1": elsewhere}, nil, "", "h1 is a member on another machine"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &kv.State{Members: map[string]kv.Member{}, Former: map[string]kv.Former{}}
			for node, a := range test.running {
				s.Members[node] = kv.Member{Session: "s", Agent: a}
			}
			for node, a := range test.stopped {
				s.Former[node] = kv.Former{Member: kv.Member{Agent: a}}
			}
			got, err := instanceBeside(s, agent)
			if test.err != "" {
				assert.ErrorContains(t, err, test.err)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, test.want, got)
		})
	}
}
