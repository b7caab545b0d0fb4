package netif

import (
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// entry is how the kernel has an address.
type entry struct {
	index  int
	prefix netip.Prefix
	tag    Tag
}

func entriesOf(t *testing.T, h *Host, addr netip.Addr) (entries []entry) {
	t.Helper()
	found, err := h.bindingsOf(addr)
	require.NoError(t, err)
	for _, a := range found {
		entries = append(entries, entry{a.index, a.prefix, a.tag})
	}
	return entries
}

func TestBoundAndRemove(t *testing.T) {
	for _, p := range []netip.Prefix{prefix("10.77.0.100/24"), prefix("fd00::100/64")} {
		t.Run(p.String(), func(t *testing.T) {
			newNetns(t)
			eth0, eth1 := newVeth(t, "eth0", "peer0"), newVeth(t, "eth1", "peer1")
			h := newHost(t)
			addr := p.Addr()
			found, err := h.Bound(addr)
			require.NoError(t, err)
			require.Empty(t, found)
			require.NoError(t, h.Remove(eth0, addr), "it is not there")

			operatorAdds(t, "eth0", p.String())
			other := netip.PrefixFrom(addr, addr.BitLen())
			operatorAdds(t, "eth1", other.String())
			found, err = h.Bound(addr)
			require.NoError(t, err)
			require.ElementsMatch(t, []int{eth0, eth1}, found)
			require.ElementsMatch(t, []entry{{eth0, p, 0}, {eth1, other, 0}}, entriesOf(t, h, addr))

			require.NoError(t, h.Remove(eth0, addr))
			found, err = h.Bound(addr)
			require.NoError(t, err)
			require.Equal(t, []int{eth1}, found)
			require.Equal(t, []entry{{eth1, other, 0}}, entriesOf(t, h, addr))
		})
	}
}

// TestTags has two programs of ours on one host. Neither takes the other's address for a
// leftover, and neither takes it for the host's own.
func TestTags(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	agent := newHost(t)
	announcer, err := Open(AnnounceTag, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, announcer.Close()) })
	p := prefix("10.77.0.100/24")
	for by, others := range map[*Host]*Host{agent: announcer, announcer: agent} {
		a, err := by.Bind(eth0, p, time.Minute)
		require.NoError(t, err)
		found, err := others.Bound(p.Addr())
		require.NoError(t, err)
		require.Equal(t, []int{eth0}, found)
		require.Equal(t, []entry{{eth0, p, by.tag}}, entriesOf(t, others, p.Addr()))

		_, err = others.Bind(eth0, p, time.Minute)
		require.ErrorIs(t, err, ErrForeign)
		require.ErrorIs(t, others.Foreign(p.Addr()), ErrForeign)
		_, err = others.Clear([]netip.Addr{p.Addr()})
		require.ErrorIs(t, err, ErrForeign)
		identity, err := others.Identity(eth0)
		require.NoError(t, err)
		require.Empty(t, identity.Addrs)
		_, err = others.Find(p.Addr().Next(), "")
		require.ErrorIs(t, err, ErrNoInterface)

		_, err = by.Bind(eth0, p, time.Minute)
		require.NoError(t, err, "its own leftover")
		require.NoError(t, a.Unbind())
	}
}

// A router often has fe80::1 on several links: as its own address, or from a second agent.
func TestLinkLocalAddressBelongsToOneLink(t *testing.T) {
	newNetns(t)
	eth0, eth1, eth2 := newVeth(t, "eth0", "peer0"), newVeth(t, "eth1", "peer1"), newVeth(t, "eth2", "peer2")
	h, second := newHost(t), newHost(t)
	gateway := prefix("fe80::1/64")
	on := func(name string) netip.Addr { return gateway.Addr().WithZone(name) }
	operatorAdds6(t, "eth1", "fe80::1/64")
	_, err := second.Bind(eth2, gateway, time.Minute)
	require.NoError(t, err)

	require.NoError(t, h.Foreign(on("eth0")))
	require.ErrorIs(t, h.Foreign(on("eth1")), ErrForeign)
	_, err = h.Bind(eth1, gateway, time.Minute)
	require.ErrorIs(t, err, ErrForeign)

	a, err := h.Bind(eth0, gateway, time.Minute)
	require.NoError(t, err)
	require.NoError(t, a.Taken())
	require.NotEqual(t, gateway.Addr(), identity(t, h, eth0).LinkLocal, "it is not the host's own")
	found, err := h.Bound(on("eth0"))
	require.NoError(t, err)
	require.Equal(t, []int{eth0}, found)
	require.Equal(t, []entry{{eth0, gateway, AgentTag}}, entriesOf(t, h, on("eth0")))

	cleared, err := newHost(t).Clear([]netip.Addr{on("eth0")})
	require.NoError(t, err)
	require.Equal(t, []netip.Prefix{gateway}, cleared)
	require.Empty(t, bound(t, "eth0", gateway))
	require.Len(t, bound(t, "eth1", gateway), 1)
	require.Len(t, bound(t, "eth2", gateway), 1)
}
