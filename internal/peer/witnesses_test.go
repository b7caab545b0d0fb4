package peer

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

func TestNamedWitnesses(t *testing.T) {
	addr := netip.MustParseAddr
	here := Local{Identity: netif.Identity{
		Addrs:   []netip.Prefix{netip.MustParsePrefix("10.77.0.11/24"), netip.MustParsePrefix("fd77::11/64")},
		Gateway: addr("10.77.0.1"), LinkLocal: addr("fe80::11"),
	}}
	keys := &kv.State{Locks: map[string]kv.Lock{"10.77.0.100": {Session: "s"}}}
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

func TestFormerMembers(t *testing.T) {
	own, err := net.ParseMAC("02:00:00:00:00:11")
	require.NoError(t, err)
	here := Local{MAC: own, Identity: netif.Identity{Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.11/24")}}}
	former := func(mac, addr string) kv.Former {
		owner := kv.Description{Links: []kv.DescribedLink{{MACs: []string{mac}, Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}}}}
		return kv.Former{Member: kv.Member{Description: owner}}
	}
	keys := &kv.State{Former: map[string]kv.Former{
		"this host":       former("02:00:00:00:00:11", "10.77.0.11/24"),
		"a neighbour":     former("02:00:00:00:00:12", "10.77.0.12/24"),
		"another segment": former("02:00:00:00:00:13", "10.78.0.13/24"),
		"an older one":    {},
	}}
	want := []announcer.Host{{Addr: netip.MustParseAddr("10.77.0.12"), MACs: ParseMACs([]string{"02:00:00:00:00:12"})}}
	require.Equal(t, want, here.Former(keys, announcer.IPv4))
	require.Equal(t, want[0], here.Member(keys, "a neighbour", announcer.IPv4), "it may stand in, and must be checked")
	require.Empty(t, here.Former(nil, announcer.IPv4))
}
