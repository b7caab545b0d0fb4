package netif

import (
	"net"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestParseBondState(t *testing.T) {
	parse := func(info ...[]byte) bondState {
		l, err := parseLink(append(make([]byte, unix.SizeofIfInfomsg), attr(unix.IFLA_LINKINFO, slices.Concat(info...)...)...))
		require.NoError(t, err)
		return l.bondState
	}
	active := attr(unix.IFLA_INFO_DATA, attr32(unix.IFLA_BOND_ACTIVE_SLAVE, 3)...)
	assert.Equal(t, bondState{active: 3}, parse(attr(unix.IFLA_INFO_KIND, []byte("bond\x00")...), active))
	assert.Zero(t, parse(attr(unix.IFLA_INFO_KIND, []byte("bridge\x00")...), active))

	status := attr(unix.IFLA_BOND_SLAVE_MII_STATUS, 2)
	data := attr(unix.IFLA_INFO_SLAVE_DATA, status...)
	assert.Equal(t, bondState{port: string(status)}, parse(attr(unix.IFLA_INFO_SLAVE_KIND, []byte("bond\x00")...), data))
	assert.Zero(t, parse(attr(unix.IFLA_INFO_SLAVE_KIND, []byte("bridge\x00")...), data), "a bridge's attributes include timers")
}

// The kernel's reports are made up, because not every kernel under test has bonds.
func TestWatchReportsWhatABondCarries(t *testing.T) {
	const up = unix.IFF_UP | unix.IFF_RUNNING | unix.IFF_LOWER_UP
	links := []link{
		1: {name: "eth0", master: 3, bonded: true},
		2: {name: "eth1", master: 3, bonded: true},
		3: {name: "bond0"},
		4: {name: "vlan", lower: 3, master: 5, port: true},
		5: {name: "bridge", master: 9},
		6: {name: "macvlan", lower: 5},
		7: {name: "guest", master: 5, port: true},
		8: {name: "eth2"},
		9: {name: "vrf"},
	}
	carried := []string{"bond0", "vlan", "bridge", "macvlan"}
	for name, test := range map[string]struct {
		index   int
		change  func(*link)
		removed bool
		want    []string
	}{
		"a port loses its carrier":   {index: 1, change: func(l *link) { l.flags = unix.IFF_UP }, want: carried},
		"the bond notices":           {index: 1, change: func(l *link) { l.bondState.port = "down" }, want: carried},
		"a port gets another MAC":    {index: 2, change: func(l *link) { l.mac = net.HardwareAddr{2, 0, 0, 0, 0, 2} }, want: carried},
		"another port is active":     {index: 3, change: func(l *link) { l.bondState.active = 2 }, want: carried},
		"a port joins":               {index: 8, change: func(l *link) { l.master, l.bonded = 3, true }, want: carried},
		"a port leaves":              {index: 1, change: func(l *link) { l.master, l.bonded = 0, false }, want: carried},
		"a port is deleted":          {index: 1, change: func(*link) {}, removed: true, want: carried},
		"a port is reported again":   {index: 1, change: func(*link) {}},
		"a guest of the bridge ends": {index: 7, change: func(*link) {}, removed: true},
		"another card fails":         {index: 8, change: func(l *link) { l.flags = unix.IFF_UP }},
	} {
		events := make(chan Event, 2*len(links))
		w := &watcher{events: events, known: map[int]link{}}
		for index, l := range links[1:] {
			l.index, l.flags = index+1, up
			w.known[l.index] = l
		}
		l := w.known[test.index]
		test.change(&l)
		require.NoError(t, w.reportLink(t.Context(), l, test.removed))
		close(events)
		var got []string
		for e := range events {
			if e := e.(LinkChanged); e.PortChanges > 0 {
				got = append(got, e.Name)
			}
		}
		assert.Equal(t, test.want, got, name)
	}
}

// The bond acts some time after a port's carrier has changed, and an announcement has to follow that.
func TestWatchPortsOfABond(t *testing.T) {
	for _, mode := range []netlink.BondMode{netlink.BOND_MODE_BALANCE_ALB, netlink.BOND_MODE_ACTIVE_BACKUP, netlink.BOND_MODE_BALANCE_XOR} {
		t.Run(mode.String(), func(t *testing.T) {
			newBridgeOnVLANOnBond(t, mode)
			events := watch(t, newHost(t))
			awaitUp(t, events, "br0")
			changes := 0
			reported := func(done func() bool) {
				t.Helper()
				e := awaitLink(t, events, "br0", func(e LinkChanged) bool { return e.PortChanges > changes && done() })
				changes = e.PortChanges
			}
			has := func(port string, status netlink.BondSlaveMiiStatus) func() bool {
				return func() bool { return linkNamed(t, port).Attrs().Slave.(*netlink.BondSlave).MiiStatus == status }
			}
			for _, port := range []string{"eth1", "eth0"} {
				require.NoError(t, netlink.LinkSetDown(linkNamed(t, "to-"+port)))
				reported(has(port, netlink.BondLinkDown))
				setUp(t, "to-"+port)
				reported(has(port, netlink.BondLinkUp))
			}
		})
	}
}

// newBridgeOnVLANOnBond makes a namespace with br0, whose port is a VLAN on a bond of eth0 and eth1. The bond
// waits half a second before it acts on a carrier.
func newBridgeOnVLANOnBond(t *testing.T, mode netlink.BondMode) {
	t.Helper()
	newNetns(t)
	bond := netlink.NewLinkBond(netlink.LinkAttrs{Name: "bond0"})
	bond.Mode, bond.Miimon, bond.UpDelay, bond.DownDelay = mode, 100, 500, 500
	requireOrSkip(t, netlink.LinkAdd(bond))
	for _, port := range []string{"eth0", "eth1"} {
		newVeth(t, port, "to-"+port)
		require.NoError(t, netlink.LinkSetDown(linkNamed(t, port)))
		require.NoError(t, netlink.LinkSetMaster(linkNamed(t, port), bond))
	}
	bridge := &netlink.Bridge{Name: "br0"}
	require.NoError(t, netlink.LinkAdd(bridge))
	requireOrSkip(t, netlink.LinkAdd(&netlink.Vlan{
		Name: "bond0.5", ParentIndex: bond.Index, MasterIndex: bridge.Index, VlanId: 5,
	}))
	for _, name := range []string{"bond0", "bond0.5", "br0"} {
		setUp(t, name)
	}
}
