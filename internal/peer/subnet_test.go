package peer

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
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
		keys := kv.NewKeys("p")
		s := kv.Next(nil, keys, kv.List{Pairs: api.KVPairs{{Key: keys.Member("h1"), Session: "s1", Value: member}}, Index: 1})
		assert.Equal(t, test.want, AnyHasInterface(s, netip.MustParseAddr("10.0.0.100"), test.configured), name)
	}
}

func TestRemote(t *testing.T) {
	for name, tt := range map[string]struct {
		own, other string
		want       bool
	}{
		"the same subnet":          {"10.0.0.1/24", "10.0.0.2/24", false},
		"another subnet":           {"10.1.0.1/24", "10.0.0.2/24", true},
		"another family":           {"fd00::1/64", "10.0.0.2/24", true},
		"a routed address":         {"10.1.0.1/24", "10.2.0.2/24", false},
		"a /32 in the subnet":      {"10.0.0.1/32", "10.0.0.2/24", false},
		"a /32 elsewhere":          {"10.1.0.1/32", "10.0.0.2/24", true},
		"bound by another program": {"10.1.0.1/24", "10.0.0.100/24", false},
	} {
		own, others := []netip.Prefix{netip.MustParsePrefix(tt.own)}, []kv.DescribedLink{{Addrs: []netip.Prefix{netip.MustParsePrefix(tt.other)}}}
		assert.Equal(t, tt.want, Remote(netip.MustParseAddr("10.0.0.100"), own, others), name)
	}
}

func TestNeighborHasSubnet(t *testing.T) {
	addr, block := netip.MustParseAddr("203.0.113.5"), netip.MustParsePrefix("203.0.113.2/29")
	for name, tt := range map[string]struct {
		own, other string
		want       bool
	}{
		"the same subnet":          {"10.0.0.1/24", "10.0.0.2/24", true},
		"in the other family":      {"fd00::1/64", "fd00::2/64", true},
		"another subnet":           {"10.1.0.1/24", "10.0.0.2/24", false},
		"nested in the other's":    {"10.0.1.1/24", "10.0.0.2/16", false},
		"the other's is nested":    {"10.0.1.1/16", "10.0.0.2/24", false},
		"link-local":               {"169.254.0.1/16", "169.254.0.2/16", false},
		"one address on each host": {"10.0.0.1/24", "10.0.0.1/24", false},
	} {
		here, other := []netip.Prefix{netip.MustParsePrefix(tt.own)}, netip.MustParsePrefix(tt.other)
		assert.Equal(t, tt.want, NeighborHasSubnet(addr, here, []kv.DescribedLink{{Addrs: []netip.Prefix{other, block}}}), name)
		twoLinks := []kv.DescribedLink{{Addrs: []netip.Prefix{other}}, {Addrs: []netip.Prefix{block}}}
		assert.False(t, NeighborHasSubnet(addr, here, twoLinks), "%s, and the block is on another link", name)
	}
}
