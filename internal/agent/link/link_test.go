package link_test

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/netif"
)

// A link probes its gateways at the start, after they have changed, and after an address has begun to use the wire.
func TestMeetGateways(t *testing.T) {
	met := make(chan [2]string)
	wire := &fixture.Wire{OnMeet: func(source, host netip.Addr) { met <- [2]string{source.String(), host.String()} }}
	l := link.New(&net.Interface{Index: 2, Name: "eth0", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}}, wire)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { link.MeetGateways(l, ctx); ended <- nil }()

	both := [][2]string{{"10.0.0.11", "10.0.0.254"}, {"fe80::11", "fe80::254"}}
	id := netif.Identity{
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24")}, LinkLocal: netip.MustParseAddr("fe80::11"),
		Gateway: netip.MustParseAddr("10.0.0.254"), Gateway6: netip.MustParseAddr("fe80::254"),
	}
	l.SetIdentity(id)
	require.ElementsMatch(t, both, [][2]string{<-met, <-met})
	require.NoError(t, l.Use(netip.MustParseAddr("10.0.0.100")))
	require.ElementsMatch(t, both, [][2]string{<-met, <-met})
	id.Gateway6 = netip.Addr{}
	l.SetIdentity(id)
	require.Equal(t, both[0], <-met)
	id.Addrs = nil // there is no address to ask from
	l.SetIdentity(id)
	cancel()
	require.NoError(t, <-ended)
}
