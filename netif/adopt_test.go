package netif

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLeftovers(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	newVeth(t, "eth1", "peer1")
	previous, h := newHost(t), newHost(t)
	want := []netip.Prefix{prefix("10.77.0.100/32"), prefix("fd00::100/64")}
	twice := prefix("10.77.0.101/32")
	began := time.Now()
	for _, p := range append(want, twice) {
		_, err := previous.Bind(eth0, p, time.Minute)
		require.NoError(t, err)
	}
	operatorAdds(t, "eth1", twice.String())
	operatorAdds(t, "eth0", "10.77.0.1/24")

	leftovers, err := h.Leftovers()
	require.NoError(t, err)
	var found []netip.Prefix
	for _, l := range leftovers {
		found = append(found, l.Prefix)
		require.Equal(t, eth0, l.Index)
		require.Less(t, l.Lifetime, time.Minute)
		require.Greater(t, l.Lifetime, time.Minute-2*time.Second-time.Since(began))

		extendedAt := time.Now()
		extended, err := l.Address.Extend(time.Hour)
		require.NoError(t, err)
		require.True(t, extended)
		requireLifetime(t, "eth0", l.Prefix, 3600, extendedAt)
		require.NoError(t, l.Address.Unbind())
	}
	require.ElementsMatch(t, want, found)
	require.Empty(t, bound(t, "eth0", want...))
}
