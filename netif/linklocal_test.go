package netif

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A router often has fe80::1 on several links: as its own address, or from a second agent.
func TestLinkLocalAddressBelongsToOneLink(t *testing.T) {
	newNetns(t)
	eth0, eth1, eth2 := newVeth(t, "eth0", "peer0"), newVeth(t, "eth1", "peer1"), newVeth(t, "eth2", "peer2")
	h, second := newHost(t), newHost(t)
	gateway := prefix("fe80::1/64")
	on := func(name string) netip.Addr { return gateway.Addr().WithZone(name) }
	operatorAdds6(t, "eth1", "fe80::1/64")
	_, err := second.Bind(eth2, gateway, time.Minute)
	require.NoError(t, err)

	require.NoError(t, h.Foreign(on("eth0")))
	require.ErrorIs(t, h.Foreign(on("eth1")), ErrForeign)
	_, err = h.Bind(eth1, gateway, time.Minute)
	require.ErrorIs(t, err, ErrForeign)

	a, err := h.Bind(eth0, gateway, time.Minute)
	require.NoError(t, err)
	require.NoError(t, a.Taken())
	require.NotEqual(t, gateway.Addr(), identity(t, h, eth0).LinkLocal, "it is not the host's own")
	found, err := h.Bound(on("eth0"))
	require.NoError(t, err)
	require.Equal(t, []int{eth0}, found)
	require.Equal(t, []entry{{eth0, gateway, AgentTag}}, entriesOf(t, h, on("eth0")))

	cleared, err := newHost(t).Clear([]netip.Addr{on("eth0")})
	require.NoError(t, err)
	require.Equal(t, []netip.Prefix{gateway}, cleared)
	require.Empty(t, bound(t, "eth0", gateway))
	require.Len(t, bound(t, "eth1", gateway), 1)
	require.Len(t, bound(t, "eth2", gateway), 1)
}
