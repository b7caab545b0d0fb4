package netif

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestForgetRoutesLeavesNoAddress(t *testing.T) {
	newNetns(t)
	setUp(t, "lo")
	require.NoError(t, ForgetRoutes())
	operatorAdds6(t, "lo", decoy.String()) // as a killed process leaves it
	require.NoError(t, ForgetRoutes())
	addrs, err := netlink.AddrList(linkNamed(t, "lo"), unix.AF_INET6)
	require.NoError(t, err)
	require.Len(t, addrs, 1)
	assert.Equal(t, net.IPv6loopback, addrs[0].IP)
}
