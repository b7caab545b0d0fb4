package netif

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestNeighbor(t *testing.T) {
	for _, p := range []netip.Prefix{prefix("10.77.0.1/24"), prefix("fd00::1/64")} {
		t.Run(p.String(), func(t *testing.T) {
			newNetns(t)
			eth0, eth1 := newVeth(t, "eth0", "peer0"), newVeth(t, "eth1", "peer1")
			h := newHost(t)
			addr, mac := p.Addr().Next(), parseMAC(t, "02:00:00:00:00:09")
			entry := func(state int) *netlink.Neigh {
				return &netlink.Neigh{LinkIndex: eth0, IP: addr.AsSlice(), HardwareAddr: mac, State: state, Family: family(addr)}
			}
			requireMAC := func(want string, index int, addr netip.Addr) {
				t.Helper()
				got, err := h.Neighbor(index, addr)
				require.NoError(t, err)
				require.Equal(t, want, got.String())
			}
			requireMAC("", eth0, addr)
			for _, state := range []int{unix.NUD_PERMANENT, unix.NUD_REACHABLE, unix.NUD_STALE} {
				require.NoError(t, netlink.NeighSet(entry(state)))
				requireMAC(mac.String(), eth0, addr)
				requireMAC("", eth0, addr.Next())
				requireMAC("", eth1, addr)
			}
			require.NoError(t, netlink.NeighSet(entry(unix.NUD_FAILED)))
			requireMAC("", eth0, addr)
		})
	}
}

func TestParseNeighborRefusesNonsense(t *testing.T) {
	for _, m := range [][]byte{nil, make([]byte, ndmsgLen-1), append(make([]byte, ndmsgLen), 9, 0, 1, 0)} {
		_, err := parseNeighbor(m)
		require.Error(t, err)
	}
}
