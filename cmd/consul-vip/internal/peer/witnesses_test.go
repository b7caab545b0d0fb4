package peer

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
	"github.com/consul-vip/consul-vip/netif"
)

func TestNamedWitnesses(t *testing.T) {
	addr := netip.MustParseAddr
	here := Local{Identity: netif.Identity{
		Addrs:   []netip.Prefix{netip.MustParsePrefix("10.77.0.11/24"), netip.MustParsePrefix("fd77::11/64")},
		Gateway: addr("10.77.0.1"), LinkLocal: addr("fe80::11"),
	}}
	keys := &leasestate.State{Locks: map[string]leasestate.Lock{"10.77.0.100": {Session: "s"}}}
	for named, counts := range map[string]bool{
		"10.77.0.250": true, "fd77::250": true, "fe80::250": true,
		"10.78.0.250": false,                    // on another segment
		"10.77.0.11":  false, "fe80::11": false, // this host
		"10.77.0.1":   false, // counts as the gateway already
		"10.77.0.100": false, // floating
	} {
		here.Named = []netip.Addr{addr(named)}
		var want []announcer.Host
		if counts {
			want = []announcer.Host{{Addr: addr(named)}}
		}
		require.Equal(t, want, append(here.Witnesses(keys, announcer.IPv4, "").Named, here.Witnesses(keys, announcer.IPv6, "").Named...), named)
	}
}
