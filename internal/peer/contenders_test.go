package peer

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

func TestContenders(t *testing.T) {
	const (
		contends    = `"vips":{"10.0.0.100":9000}`
		unfit       = `"ineligible":{"the check fails":["10.0.0.100"]}`
		noInterface = `"ineligible":{"no such interface: none has a subnet that contains the address":["10.0.0.100"]}` // as 0.6.0 writes it
	)
	here, keys := Local{Identity: netif.Identity{Addrs: prefixes("10.0.0.1/24", "10.1.0.1/24")}}, kv.NewKeys("p")
	for name, tt := range map[string]struct {
		says, addrs string
		want        int
	}{
		"on another segment":            {noInterface, `"10.9.0.2/24"`, 0},
		"in another subnet of this one": {noInterface, `"10.1.0.2/24"`, 1},
		"its link is down":              {noInterface, ``, 1},
		"not configured for it yet":     {`"vips":{}`, `"10.0.0.2/24"`, 1},
		"it names an interface":         {contends, `"10.9.0.2/24"`, 1},
		"it names one, and is unfit":    {unfit, `"10.9.0.2/24"`, 1},
	} {
		for _, session := range []string{"s2", ""} {
			value := fmt.Appendf(nil, `{%s,"links":[{"macs":["02:00:00:00:00:02"],"addrs":[%s]}]}`, tt.says, tt.addrs)
			s := kv.Next(nil, keys, kv.List{Pairs: api.KVPairs{{Key: keys.Member("h2"), Value: value, Session: session}}, Index: 1})
			assert.Len(t, here.Contenders(s, netip.MustParseAddr("10.0.0.100")), tt.want, "%s, with session %q", name, session)
		}
	}
}
