package agent

import (
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/fixture"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
	"github.com/consul-vip/consul-vip/netif"
)

// The first takes after several hosts have died move this host up in the line for another address, whose
// host it has watched all the while.
func TestHostCheckMovesUpInLine(t *testing.T) {
	vips := []string{"10.0.0.1", "10.0.0.2"}
	runFakeHost(t, fixture.Config(t, "", vips...), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vips...), map[string]int{vips[0]: 0, vips[1]: 2})
		check := h.checks.Running()[0]
		check.IsHeard()
		check.DiesNow()
		require.Equal(t, "s2", h.dead(vips[0]))
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 6, vips...), map[string]int{vips[0]: 0, vips[1]: 0})
		assert.Equal(t, "s2", h.dead(vips[1]), "it has owned this one as long, and was heard since")
	})
}

// A member that comes first in line when the owner's host falls silent has not heard it, and cannot find it
// dead. So the lock learns that this host was first until then.
func TestOvertakenInLine(t *testing.T) {
	const vip = "10.0.0.1"
	for name, test := range map[string]struct {
		first     int           // the position before it is 1
		thenHeard time.Duration // for so long
		overtaken bool
	}{
		"as the host dies": {0, 0, true},
		"long before":      {0, 5 * time.Second, false},
		"never first":      {1, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			runFakeHost(t, fixture.Config(t, "", vip), onSegment, func(h *fakeHost) {
				h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vip), map[string]int{vip: test.first})
				check := h.checks.Running()[0]
				check.IsHeard()
				h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 6, vip), map[string]int{vip: 1})
				time.Sleep(test.thenHeard)
				check.DiesNow()
				require.Equal(t, "s2", h.dead(vip))
				assert.Equal(t, test.overtaken, h.lockOf(vip).Overtaken)
			})
		})
	}
	runFakeHost(t, fixture.Config(t, "", vip), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vip), map[string]int{vip: 0})
		check := h.checks.Running()[0]
		check.IsHeard()
		check.DiesNow()
		require.False(t, h.lockOf(vip).Overtaken)
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 6, vip), map[string]int{vip: 1})
		assert.True(t, h.lockOf(vip).Overtaken, "after the death")
	})
}

// Only IPv6 addresses float, but the hosts have IPv4 addresses too, so that the check goes by ARP. So must
// the questions to the others, or a split passes for a dead host.
func TestHostCheckByARPForIPv6Addresses(t *testing.T) {
	const vip = "fd00::1"
	identity := netif.Identity{Addrs: fixture.Prefixes("10.0.0.11/24"), LinkLocal: netip.MustParseAddr("fe80::11"), Gateway: netip.MustParseAddr("10.0.0.254")}
	prepare := func(h *fakeHost) { h.identity = map[int]netif.Identity{7: identity} }
	runFakeHost(t, fixture.Config(t, "", vip), prepare, func(h *fakeHost) {
		keys := leasestate.NewKeys("p")
		owner := peer.Owner{Interface: "eth0", MAC: "02:00:00:00:00:22", Host: "fe80::22"}
		record := leasestate.Record{State: leasestate.RecordHeld, Node: "h2", Session: "s2", Owner: owner.Encode()}
		pairs := api.KVPairs{{Key: keys.Lock(vip), Value: record.Encode(), Session: "s2", ModifyIndex: 5}}
		for node, last := range map[string]string{"h2": "22", "h3": "33"} {
			links, err := leasestate.NewOwner(peer.Description{Links: []peer.DescribedLink{{
				Interface: "eth0", MACs: []string{"02:00:00:00:00:" + last},
				Addrs: fixture.Prefixes("10.0.0." + last + "/24"), LinkLocal: netip.MustParseAddr("fe80::" + last),
			}}})
			require.NoError(t, err)
			m := leasestate.Member{Node: node, Session: "session of " + node, Owner: links}
			pairs = append(pairs, &api.KVPair{Key: keys.Member(node), Value: m.Encode(), Session: m.Session, ModifyIndex: 1})
		}
		h.setKeys(leasestate.New(keys, pairs, 5), map[string]int{vip: 0})
		checks := h.checks.Running()
		require.Len(t, checks, 1)
		require.Equal(t, "10.0.0.22", checks[0].Host.Addr.String())
		others := checks[0].Witnesses().Others
		require.Len(t, others, 1)
		assert.Equal(t, "10.0.0.33", others[0].Addr.String())
	})
}
