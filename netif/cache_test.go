package netif

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A host with many addresses lists them only after a change, and still finds those of other programs.
func TestBindAmongMany(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	eth1 := newVeth(t, "eth1", "peer1")
	h := newHost(t)
	operatorAdds(t, "eth1", "10.77.0.1/32")
	next := netip.MustParseAddr("10.78.0.1")
	untilRemembered := func() {
		t.Helper()
		for range 10 * cacheThreshold {
			_, err := h.Bind(eth0, netip.PrefixFrom(next, 32), time.Minute)
			require.NoError(t, err)
			next = next.Next()
			if h.cache.hasNone(nil) {
				return
			}
		}
		require.Fail(t, "each Bind lists the addresses")
	}

	untilRemembered()
	_, err := h.Bind(eth0, prefix("10.77.0.1/32"), time.Minute)
	require.ErrorIs(t, err, ErrForeign, "added before the list was taken")

	untilRemembered()
	for addr := netip.MustParseAddr("10.77.0.2"); addr.As4()[3] <= 50; addr = addr.Next() {
		operatorAdds(t, "eth1", addr.String()+"/32") // more events than the socket holds
	}
	_, err = h.Bind(eth0, prefix("10.77.0.50/32"), time.Minute)
	require.ErrorIs(t, err, ErrForeign, "added since")

	untilRemembered()
	own := netip.PrefixFrom(next.Prev(), 32)
	_, err = h.Bind(eth1, own, time.Minute)
	require.NoError(t, err)
	require.Empty(t, bound(t, "eth0", own), "bound since, which causes no event")
}
