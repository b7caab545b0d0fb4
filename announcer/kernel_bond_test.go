package announcer

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// With balance-alb each port has its own MAC, and the bond gives different clients different ones. After a port has
// failed, an announcement must lead its clients to one that is left.
func TestKernelAnnounceAfterAPortOfABondHasFailed(t *testing.T) {
	ours, peer := newSegment(t)
	bond := netlink.NewLinkBond(netlink.LinkAttrs{Name: "bond0"})
	bond.Mode, bond.Miimon = netlink.BOND_MODE_BALANCE_ALB, 100
	err := ours.nl.LinkAdd(bond)
	if errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("the kernel has no bonds")
	}
	require.NoError(t, err)
	require.NoError(t, ours.nl.LinkAdd(&netlink.Veth{
		Name: "wire1", HardwareAddr: secondMAC, PeerName: "wire1", PeerNamespace: netlink.NsFd(peer.ns),
	}))
	named := func(h host, name string) netlink.Link {
		l, err := h.nl.LinkByName(name)
		require.NoError(t, err)
		return l
	}
	client := &netlink.Bridge{Name: "br0"}
	require.NoError(t, peer.nl.LinkAdd(client))
	require.NoError(t, peer.nl.LinkSetUp(client))
	require.NoError(t, peer.nl.AddrAdd(client, addrOf(peerAddr, 24)))
	require.NoError(t, ours.nl.LinkSetUp(bond))
	for _, port := range []string{"wire0", "wire1"} {
		require.NoError(t, peer.nl.LinkSetMaster(named(peer, port), client))
		require.NoError(t, peer.nl.LinkSetUp(named(peer, port)))
		require.NoError(t, ours.nl.LinkSetDown(named(ours, port)))
		require.NoError(t, ours.nl.LinkSetMaster(named(ours, port), bond))
	}
	bondFinds := func(port string, status netlink.BondSlaveMiiStatus) {
		require.Eventually(t, func() bool {
			return named(ours, port).Attrs().Slave.(*netlink.BondSlave).MiiStatus == status
		}, kernelTimeout, 10*time.Millisecond, "%s is %v", port, status)
	}
	bondFinds("wire0", netlink.BondLinkUp)
	bondFinds("wire1", netlink.BondLinkUp)
	require.NoError(t, ours.nl.AddrAdd(bond, addrOf(vip, 32)))
	require.NoError(t, peer.nl.NeighAdd(&netlink.Neigh{LinkIndex: client.Index, State: netlink.NUD_STALE, IP: vip.AsSlice(), HardwareAddr: secondMAC}))
	clientUses := func(mac net.HardwareAddr) bool {
		entries, err := peer.nl.NeighList(client.Index, unix.AF_INET)
		return err == nil && slices.ContainsFunc(entries, func(n netlink.Neigh) bool {
			return n.IP.Equal(vip.AsSlice()) && bytes.Equal(n.HardwareAddr, mac)
		})
	}

	require.NoError(t, peer.nl.LinkSetDown(named(peer, "wire1")))
	bondFinds("wire1", netlink.BondLinkDown)
	require.True(t, clientUses(secondMAC), "the bond does not correct the client")

	ours.enter(t)
	ours.ifi, err = net.InterfaceByName("bond0")
	require.NoError(t, err)
	require.NoError(t, ours.run(t).Announce(t.Context(), Announcement{Addr: vip, Schedule: fixed(time.Hour, 0), Count: 1}, nil))
	left := named(ours, "wire0").Attrs().HardwareAddr
	require.Eventually(t, func() bool { return clientUses(left) }, kernelTimeout, time.Millisecond)
}
