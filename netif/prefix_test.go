package netif

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBoundAs(t *testing.T) {
	own := []netip.Prefix{prefix("10.77.0.11/24"), prefix("fd77::11/64"), prefix("fd78::11/128"), prefix("fe80::11/64")}
	for configured, want := range map[string]string{
		"fd77::100/64":   "fd77::100/128",
		"fd77::100/128":  "fd77::100/128",
		"fd77::100/56":   "fd77::100/56", // its route is not the host's
		"fd78::100/64":   "fd78::100/64", // the host's address brings no route
		"fd79::100/64":   "fd79::100/64",
		"fe80::1/64":     "fe80::1/64",
		"10.77.0.100/24": "10.77.0.100/24",
	} {
		assert.Equal(t, prefix(want), BoundAs(prefix(configured), own), configured)
	}
}

// Only the interface's own address takes the prefix length away. A leftover that still has it is replaced.
func TestBindLeavesOutANeedlessPrefixLength(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	newVeth(t, "eth1", "peer1")
	long, short := prefix("fd77::100/64"), prefix("fd77::100/128")
	operatorAdds6(t, "eth1", "fd77::12/64")
	previous := newHost(t)
	for _, p := range []netip.Prefix{prefix("fd77::101/64"), long} {
		_, err := previous.Bind(eth0, p, time.Minute)
		require.NoError(t, err)
	}
	require.Equal(t, []netip.Prefix{long}, bound(t, "eth0", long, short))

	operatorAdds6(t, "eth0", "fd77::11/64")
	a, err := newHost(t).Bind(eth0, long, time.Minute)
	require.NoError(t, err)
	extended, err := a.Extend(time.Minute)
	require.NoError(t, err)
	require.True(t, extended)
	require.Equal(t, []netip.Prefix{short}, bound(t, "eth0", long, short))
	require.NoError(t, a.Unbind())
	require.Empty(t, bound(t, "eth0", long, short))
}
