package peer

import (
	"encoding/json"
	"fmt"
	"net"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestWhomTheMembersWaitFor(t *testing.T) {
	const (
		contested = `{"state":"contested","contested":{"mac":"02:00:00:00:00:66","tries":1}}`
		held      = `{"state":"held","node":"h1","session":"s1"}`
		machine   = "the machine with the MAC 02:00:00:00:00:66"
	)
	const program, blocked = "bound", "blocked"
	meanings, err := json.Marshal(map[string]kv.Meaning{
		program: {Kind: kv.OtherProgram}, blocked: kv.MeaningOf(StrangerError(net.HardwareAddr{2, 0, 0, 0, 0, 0x66})),
	})
	require.NoError(t, err)
	for name, tt := range map[string]struct {
		record, session, failing, ineligible, want string
		blamesFilter                               bool
	}{
		"a machine":               {contested, "", "", "the link is down", machine, false},
		"a program":               {contested, "", "", program, "keepalived or another program on h2", false},
		"during the proof":        {held, "s1", blocked, "", machine, false},
		"served beside a program": {held, "s1", "", program, "", false},
		"a program in the proof":  {held, "s1", blocked, program, "keepalived or another program on h2", false},
		"a hook fails":            {held, "s1", "exit status 1", "", "", true},
		"consul lock":             {"", "s9", "", program, "", false},
	} {
		s := kv.Next(nil, kv.NewKeys("p"), kv.List{Index: 1, Pairs: api.KVPairs{
			{Key: "p/10.0.0.1/.lock", Session: tt.session, Value: []byte(tt.record)},
			{Key: "p/.members/h1", Session: "s1", Value: fmt.Appendf(nil,
				`{"node":"h1","session":"s1","vips":{"10.0.0.1":1},"failing":{%q:["10.0.0.1"]},"meanings":%s}`, tt.failing, meanings)},
			{Key: "p/.members/h2", Session: "s2", Value: fmt.Appendf(nil,
				`{"node":"h2","session":"s2","ineligible":{%q:["10.0.0.1"]},"unreachable":[{"vip":"10.0.0.1","owner":"h1"}],"meanings":%s}`, tt.ineligible, meanings)},
		}})
		assert.Equal(t, tt.want, Awaited(s, "10.0.0.1"), name)
		assert.Equal(t, name == "served beside a program", len(SecondOwners(s, "10.0.0.1")) > 0, name)
		assert.Equal(t, tt.blamesFilter, len(UnreachableIn(s)) > 0, name)
	}
}
