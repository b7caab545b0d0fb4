package netif

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
)

func TestRemovedByUs(t *testing.T) {
	newNetns(t)
	index := newVeth(t, "eth0", "peer0")
	disablePromotion(t, "eth0")
	h := newHost(t)
	bind := func(p string) *Address {
		a, err := h.Bind(index, prefix(p), time.Minute)
		require.NoError(t, err)
		return a
	}
	restore := func(a *Address) (byUs bool) {
		restored, err := a.Refresh(time.Minute)
		require.NoError(t, err)
		require.True(t, restored)
		return a.RemovedByUs()
	}
	primary, secondary, other := bind("10.1.0.1/24"), bind("10.1.0.2/24"), bind("10.2.0.1/24")

	require.NoError(t, primary.Unbind())
	operatorRemoves(t, "eth0", "10.2.0.1/24")
	assert.True(t, restore(secondary))
	assert.False(t, restore(other), "an address of another subnet")

	operatorRemoves(t, "eth0", "10.1.0.2/24")
	assert.False(t, restore(secondary), "our removal explains only one")
}

func TestTaken(t *testing.T) {
	for _, p := range []netip.Prefix{prefix("10.77.0.100/32"), prefix("fd00::100/128")} {
		t.Run(p.String(), func(t *testing.T) {
			newNetns(t)
			eth0 := newVeth(t, "eth0", "peer0")
			newVeth(t, "eth1", "peer1")
			h := newHost(t)
			a, err := h.Bind(eth0, p, time.Minute)
			require.NoError(t, err)
			require.NoError(t, a.Taken())

			// Another program replaces our address with its own.
			require.NoError(t, netlink.AddrReplace(linkNamed(t, "eth0"), operatorAddr(t, p.String())))
			var f *ForeignError
			require.ErrorAs(t, a.Taken(), &f)
			require.Equal(t, ForeignError{Addr: p.Addr(), Interface: "eth0"}, *f)

			require.NoError(t, a.Unbind())
			require.NoError(t, a.Taken(), "gone")
			operatorAdds(t, "eth1", p.String())
			require.ErrorAs(t, a.Taken(), &f)
			require.Equal(t, ForeignError{Addr: p.Addr(), Interface: "eth1"}, *f)
		})
	}
}
