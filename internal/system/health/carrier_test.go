package health

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/config"
)

func TestCarrier(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so the thread ends with its namespace
	err := unix.Unshare(unix.CLONE_NEWNET)
	if errors.Is(err, unix.EPERM) {
		t.Skip("a network namespace needs root (CAP_SYS_ADMIN)")
	}
	require.NoError(t, err)
	check := newChecker(t.Context(), config.Check{Interface: "eth1"}, nil, nil, noneFloats.Dial, nil)
	require.EqualError(t, check(t.Context()), "there is no interface eth1")

	eth1 := &netlink.Veth{Name: "eth1", PeerName: "switch"}
	require.NoError(t, netlink.LinkAdd(eth1))
	require.EqualError(t, check(t.Context()), "eth1 is down")

	require.NoError(t, netlink.LinkSetUp(eth1))
	require.EqualError(t, check(t.Context()), "eth1 has no carrier")

	require.NoError(t, netlink.LinkSetUp(&netlink.Veth{Name: "switch"}))
	for deadline := time.Now().Add(time.Minute); check(t.Context()) != nil && time.Now().Before(deadline); { // on this thread
		time.Sleep(10 * time.Millisecond)
	}
	require.NoError(t, check(t.Context()))
}
