package netif

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
)

func TestFind(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	newVeth(t, "eth1", "peer1")
	newVeth(t, "eth2", "peer2")
	h := newHost(t)
	operatorAdds(t, "eth0", "10.77.0.1/16")
	operatorAdds(t, "eth1", "10.77.1.1/24")
	operatorAdds(t, "eth1", "10.77.1.2/24") // a second address in the subnet does not count twice
	operatorAdds(t, "eth2", "10.77.1.7/32")
	operatorAdds(t, "eth2", "fd00:77::1/64")
	operatorAdds(t, "lo", "10.99.0.1/24")
	require.NoError(t, netlink.LinkSetDown(linkNamed(t, "eth1")))

	for addr, want := range map[string]string{
		"10.77.0.100":   "eth0",
		"10.77.1.100":   "eth1", // the longest subnet, although the link is down
		"10.77.1.7":     "eth1", // a /32 is no subnet
		"fd00:77::beef": "eth2",
	} {
		got, err := h.Find(netip.MustParseAddr(addr), "")
		require.NoError(t, err, addr)
		require.Equal(t, want, got.Name, addr)
	}

	_, err := h.Find(netip.MustParseAddr("10.99.0.7"), "")
	require.ErrorIs(t, err, ErrNoInterface)
	require.ErrorContains(t, err, "10.77.0.0/16 on eth0, 10.77.1.0/24 on eth1")
	_, err = h.Find(netip.MustParseAddr("10.77.0.100"), "eth9")
	require.ErrorIs(t, err, ErrNoInterface)
	require.ErrorContains(t, err, "eth1")
}

func TestFindByRoute(t *testing.T) {
	newNetns(t)
	eth0, eth1 := newVeth(t, "eth0", "peer0"), newVeth(t, "eth1", "peer1")
	h := newHost(t)
	operatorAdds6(t, "eth0", "fd77::11/128")
	operatorAdds(t, "eth0", "10.77.0.11/32")
	operatorAdds(t, "eth1", "10.78.0.11/32")
	operatorAdds(t, "peer1", "10.78.0.12/24")
	for _, r := range []netlink.Route{
		{LinkIndex: eth0, Dst: operatorAddr(t, "fd77::/64").IPNet},
		{LinkIndex: eth0, Dst: operatorAddr(t, "fd77::/48").IPNet, Gw: net.ParseIP("fd77::1")},
		{LinkIndex: eth0, Dst: operatorAddr(t, "fd78::/64").IPNet},
		{LinkIndex: eth0, Dst: operatorAddr(t, "10.77.0.0/24").IPNet},
		{LinkIndex: eth0, Dst: operatorAddr(t, "10.77.0.0/16").IPNet, Table: 100},
		{LinkIndex: eth1, Dst: operatorAddr(t, "10.78.0.0/24").IPNet, Priority: 10},
	} {
		require.NoError(t, netlink.RouteAdd(&r))
	}

	for addr, want := range map[string]string{
		"fd77::100":     "eth0",
		"10.77.0.100":   "eth0",
		"10.78.0.100":   "peer1", // an address has the same subnet
		"fd77:0:0:1::1": "",      // behind a gateway
		"fd78::100":     "",      // the host is not in that subnet
		"10.77.1.100":   "",      // another table
	} {
		got, err := h.Find(netip.MustParseAddr(addr), "")
		if want == "" {
			require.ErrorIs(t, err, ErrNoInterface, addr)
			continue
		}
		require.NoError(t, err, addr)
		require.Equal(t, want, got.Name, addr)
	}
}

func TestFindByNameEqualsStandardLibrary(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	h := newHost(t)
	for _, name := range []string{"eth0", "lo"} {
		want, err := net.InterfaceByName(name)
		require.NoError(t, err)
		got, err := h.Find(netip.MustParseAddr("10.77.0.100"), name)
		require.NoError(t, err)
		if name == "lo" {
			got.HardwareAddr = nil // the standard library hides loopback's all-zero address
		}
		require.Equal(t, want, got)
	}
}

func TestFindAmbiguous(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	newVeth(t, "eth1", "peer1")
	h := newHost(t)
	operatorAdds(t, "eth0", "10.77.0.1/24")
	operatorAdds(t, "eth1", "10.77.0.2/24")

	_, err := h.Find(netip.MustParseAddr("10.77.0.100"), "")
	require.ErrorIs(t, err, ErrAmbiguous)
	require.ErrorContains(t, err, "eth0 and of eth1")
	got, err := h.Find(netip.MustParseAddr("10.77.0.100"), "eth1")
	require.NoError(t, err)
	require.Equal(t, "eth1", got.Name)
}

func TestFindIgnoresOurAddresses(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	h := newHost(t)
	_, err := h.Bind(eth0, prefix("10.77.0.100/24"), time.Minute)
	require.NoError(t, err)

	_, err = h.Find(netip.MustParseAddr("10.77.0.101"), "")
	require.ErrorIs(t, err, ErrNoInterface)
	require.ErrorContains(t, err, "existing subnets: none")
}

func TestFindByPeer(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	h := newHost(t)
	a := operatorAddr(t, "10.1.0.1/32")
	a.Peer = operatorAddr(t, "10.2.0.1/24").IPNet
	require.NoError(t, netlink.AddrAdd(linkNamed(t, "eth0"), a))

	got, err := h.Find(netip.MustParseAddr("10.2.0.100"), "")
	require.NoError(t, err)
	require.Equal(t, "eth0", got.Name)
}

// A port of a bridge hears nothing: the bridge takes all its frames.
func TestPortOfABridge(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	operatorAdds(t, "eth0", "10.77.0.1/16")
	require.NoError(t, netlink.LinkAdd(&netlink.Bridge{Name: "br0"}))
	h := newHost(t)
	events := watch(t, h)
	awaitLink(t, events, "eth0", isUp)
	addr := netip.MustParseAddr("10.77.0.100")
	_, err := h.Find(addr, "eth0")
	require.NoError(t, err)

	require.NoError(t, netlink.LinkSetMaster(linkNamed(t, "eth0"), linkNamed(t, "br0")))
	awaitLink(t, events, "eth0", func(e LinkChanged) bool { return !e.Up })
	_, err = h.Find(addr, "eth0")
	require.ErrorIs(t, err, ErrNoInterface)
	require.ErrorContains(t, err, "eth0 is a port of the bridge br0")
}

func TestLocate(t *testing.T) {
	var (
		eth0, eth1, br0 = link{index: 2, name: "eth0"}, link{index: 3, name: "eth1"}, link{index: 4, name: "br0"}
		port, renamed   = link{index: 2, name: "eth0", port: true, master: 4}, link{index: 2, name: "lan0"}
		onEth0          = Place{&net.Interface{Index: 2, Name: "eth0"}, prefix("10.0.0.0/24")}
		none            = Place{}
	)
	type subnets = map[int]string
	for name, test := range map[string]struct {
		links     []link
		subnets   subnets
		name      string
		last      Place
		want, err string
	}{
		"by subnet":                {[]link{eth0, eth1}, subnets{2: "10.0.0.0/24", 3: "10.0.0.0/8"}, "", none, "eth0", ""},
		"no subnet":                {[]link{eth0}, nil, "", none, "", "none has a subnet that contains the address"},
		"two subnets":              {[]link{eth0, eth1}, subnets{2: "10.0.0.0/24", 3: "10.0.0.0/24"}, "", none, "", "a subnet of eth0 and of eth1"},
		"a second subnet comes":    {[]link{eth1, eth0}, subnets{2: "10.0.0.0/24", 3: "10.0.0.0/24"}, "", onEth0, "eth0", ""},
		"the own address is gone":  {[]link{eth0, eth1}, subnets{3: "10.0.0.0/8"}, "", onEth0, "eth0", ""},
		"the own address moves":    {[]link{eth0, eth1}, subnets{3: "10.0.0.0/24"}, "", onEth0, "eth1", ""},
		"the subnet grows":         {[]link{eth0}, subnets{2: "10.0.0.0/16"}, "", onEth0, "eth0", ""},
		"deleted":                  {[]link{eth1}, subnets{3: "10.0.0.0/8"}, "", onEth0, "", "eth0 is gone, and no other has the subnet 10.0.0.0/24"},
		"a bridge without address": {[]link{port, br0}, subnets{2: "10.0.0.0/24"}, "", onEth0, "", "eth0 is a port of the bridge br0"},
		"a bridge with it":         {[]link{port, br0}, subnets{2: "10.0.0.0/24", 4: "10.0.0.0/24"}, "", onEth0, "br0", ""},
		"renamed":                  {[]link{renamed}, nil, "", onEth0, "lan0", ""},
		"named":                    {[]link{eth0, eth1}, subnets{3: "10.0.0.0/24"}, "eth0", none, "eth0", ""},
		"named and deleted":        {[]link{eth1}, nil, "eth0", onEth0, "", `no such interface: "eth0"`},
		"named and a port":         {[]link{port, br0}, subnets{4: "10.0.0.0/24"}, "eth0", onEth0, "", "port of the bridge br0, which takes all its frames: name the bridge"},
		"named and renamed":        {[]link{renamed}, nil, "eth0", onEth0, "", "eth0 was renamed to lan0"},
		"another takes the name":   {[]link{renamed, {index: 5, name: "eth0"}}, nil, "eth0", onEth0, "eth0", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var addresses []address
			for index, subnet := range test.subnets {
				addresses = append(addresses, address{index: index, subnet: prefix(subnet)})
			}
			got, err := newInterfaces(test.links, addresses).Locate(netip.MustParseAddr("10.0.0.100"), test.name, test.last)
			if test.err != "" {
				assert.ErrorContains(t, err, test.err)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, test.want, got.Interface.Name)
		})
	}
}

func TestChoose(t *testing.T) {
	for name, test := range map[string]struct {
		adds               func(testing.TB, string, string)
		first, second, vip string
	}{
		"IPv4": {operatorAdds, "10.77.0.1/24", "10.77.0.2/24", "10.77.0.100/32"},
		"IPv6": {operatorAdds6, "fd77::1/64", "fd77::2/64", "fd77::100/128"},

		"IPv4 with a prefix length": {operatorAdds, "10.77.0.1/24", "10.77.0.2/24", "10.77.0.100/24"},
		"IPv6 with a prefix length": {operatorAdds6, "fd77::1/64", "fd77::2/64", "fd77::100/64"},
	} {
		t.Run(name, func(t *testing.T) {
			newNetns(t)
			eth0, eth1 := newVeth(t, "eth0", "peer0"), newVeth(t, "eth1", "peer1")
			h, vip := newHost(t), prefix(test.vip)
			chosen := func() int {
				has, err := h.Interfaces()
				require.NoError(t, err)
				place, err := has.Choose(vip.Addr())
				require.NoError(t, err)
				assert.Equal(t, prefix(test.first).Masked(), place.Subnet)
				return place.Interface.Index
			}
			routed := func() int {
				routes, err := netlink.RouteGet(vip.Addr().AsSlice())
				require.NoError(t, err)
				return routes[0].LinkIndex
			}
			test.adds(t, "eth1", test.first)
			test.adds(t, "eth0", test.second)
			assert.Equal(t, []int{eth1, eth1}, []int{routed(), chosen()}, "the older route")

			_, subnet, _ := net.ParseCIDR(test.first)
			require.NoError(t, netlink.RouteDel(&netlink.Route{LinkIndex: eth1, Dst: subnet, Scope: netlink.SCOPE_LINK}))
			require.NoError(t, netlink.RouteAdd(&netlink.Route{LinkIndex: eth1, Dst: subnet, Scope: netlink.SCOPE_LINK, Priority: 500}))
			assert.Equal(t, []int{eth0, eth0}, []int{routed(), chosen()}, "the lower metric")

			_, err := h.Bind(eth1, vip, time.Minute)
			require.NoError(t, err)
			assert.Equal(t, eth1, chosen(), "it has the address")
		})
	}
}

func TestChooseRefusesLinkLocalAddresses(t *testing.T) {
	subnet := prefix("fe80::/64")
	has := newInterfaces([]link{{index: 2}, {index: 3}}, []address{{index: 2, subnet: subnet}, {index: 3, subnet: subnet}})
	_, err := has.Choose(netip.MustParseAddr("fe80::1"))
	assert.ErrorIs(t, err, ErrAmbiguous)
}
