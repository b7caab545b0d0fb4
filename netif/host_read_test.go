package netif

import (
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

func TestOwn(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	h := newHost(t)
	require.NoError(t, netlink.LinkAdd(&netlink.Macvlan{
		Name: "mv0", ParentIndex: linkNamed(t, "eth0").Attrs().Index, Mode: netlink.MACVLAN_MODE_BRIDGE,
	}))
	own := func(m net.HardwareAddr) bool {
		t.Helper()
		is, err := h.Own(m)
		require.NoError(t, err)
		return is
	}
	for _, name := range []string{"eth0", "peer0", "mv0"} {
		require.True(t, own(linkNamed(t, name).Attrs().HardwareAddr), name)
	}
	require.False(t, own(parseMAC(t, "02:00:00:00:00:99")))
	require.False(t, own(parseMAC(t, "00:00:00:00:00:00")), "the address of loopback")
	require.False(t, own(nil))

	// Own lists the links anew each time.
	was, is := linkNamed(t, "eth0").Attrs().HardwareAddr, parseMAC(t, "02:00:00:00:00:99")
	require.NoError(t, netlink.LinkSetHardwareAddr(linkNamed(t, "eth0"), is))
	require.True(t, own(is))
	require.False(t, own(was))
}

func TestOwnAmongManyLinks(t *testing.T) {
	newNetns(t)
	h := newHost(t)
	for i := range 60 {
		newVeth(t, fmt.Sprintf("eth%d", i), fmt.Sprintf("peer%d", i))
	}
	for _, name := range []string{"eth0", "peer31", "eth59", "peer59"} {
		is, err := h.Own(linkNamed(t, name).Attrs().HardwareAddr)
		require.NoError(t, err)
		require.True(t, is, name)
	}
}

func TestRouter(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	h := newHost(t)
	require.False(t, h.Router("eth0"))
	require.NoError(t, os.WriteFile("/proc/sys/net/ipv6/conf/eth0/forwarding", []byte("1"), 0))
	require.True(t, h.Router("eth0"))
	require.False(t, h.Router("peer0"))
	require.False(t, h.Router("nope"))
}

// TestRouterWithoutDescriptors asks while the process may open no file. Hosts that take the address
// for their router would stop to do so if the answer changed.
func TestRouterWithoutDescriptors(t *testing.T) {
	newNetns(t)
	newVeth(t, "eth0", "peer0")
	h := newHost(t)
	require.NoError(t, os.WriteFile("/proc/sys/net/ipv6/conf/eth0/forwarding", []byte("1"), 0))
	require.True(t, h.Router("eth0"))

	var limit unix.Rlimit
	require.NoError(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &limit))
	require.NoError(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}))
	router, other := h.Router("eth0"), h.Router("peer0")
	require.NoError(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &limit))
	require.True(t, router)
	require.False(t, other)
}

// A table of thousands of addresses that another program changes all the time is read in the end. Without
// it the process would end.
func TestListOfATableThatChanges(t *testing.T) {
	tries := 0
	msgs, err := retryInterrupted(func() ([][]byte, error) {
		tries++
		if tries <= 50 {
			return nil, nl.ErrDumpInterrupted
		}
		return [][]byte{{1}}, nil
	})
	require.NoError(t, err)
	require.Len(t, msgs, 1)

	_, err = retryInterrupted(func() ([][]byte, error) { return nil, nl.ErrDumpInterrupted })
	require.ErrorIs(t, err, nl.ErrDumpInterrupted, "not for ever")
}
