package agent

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/netif"
)

func TestAnAgentWaitsOnlyForAnAddressThatMayFloat(t *testing.T) {
	cfg := fixture.Config(t, "", "10.0.0.1")
	addr := cfg.VIPs[0].Addr()
	for bound, waits := range map[string]bool{
		"10.0.0.11/24 10.0.0.1/32": true,
		"10.0.0.11/24 10.0.0.1/24": true,
		"10.0.0.11/24":             true, // it is on the interface of a virtual MAC
		"10.0.0.1/24":              false,
		"10.0.0.1/24 fd00::11/64":  false,
	} {
		var identity netif.Identity
		for p := range strings.FieldsSeq(bound) {
			identity.Addrs = append(identity.Addrs, netip.MustParsePrefix(p))
		}
		l := link.New(&net.Interface{}, nil)
		l.SetIdentity(identity)
		found := prepared{sites: map[netip.Addr]site{addr: {link: l}}, foreign: map[netip.Addr]error{addr: netif.ErrForeign}}
		p := plan{cfg: cfg, added: cfg.VIPs}
		assert.Equal(t, waits, found.checkForeign(p, true) == nil, bound)
		assert.ErrorIs(t, found.checkForeign(p, false), netif.ErrForeign, bound)
	}
}
