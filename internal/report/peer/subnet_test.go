package peer

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

func TestAnyHasInterface(t *testing.T) {
	const contends = `"10.0.0.100":100`
	for name, test := range map[string]struct {
		own, vips, configured string
		want                  bool
	}{
		"in the subnet":                   {"10.0.0.1/24", contends, "", true},
		"not updated yet":                 {"10.0.0.1/24", "", "", true},
		"in another subnet":               {"10.9.0.1/24", "", "", false},
		"routed":                          {"10.9.0.1/24", contends, "eth0", true},
		"routed, with a misspelt name":    {"10.9.0.1/24", contends, "eht0", false},
		"routed, with the name forgotten": {"10.9.0.1/24", contends, "", false},
		"the subnet is a route":           {"10.0.0.1/32", contends, "", true},
		"another subnet is a route":       {"10.9.0.1/32", "", "", false},
	} {
		member := fmt.Appendf(nil, `{"node":"h1","session":"s1","vips":{%s},"links":[{"interface":"eth0","addrs":[%q]}]}`, test.vips, test.own)
		keys := leasestate.NewKeys("p")
		s := leasestate.New(keys, api.KVPairs{{Key: keys.Member("h1"), Session: "s1", Value: member}}, 1)
		assert.Equal(t, test.want, AnyHasInterface(s, netip.MustParseAddr("10.0.0.100"), test.configured), name)
	}
}
