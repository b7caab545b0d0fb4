package agent

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/fixture"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
	"github.com/consul-vip/consul-vip/netif"
)

// onSegment gives the host an own address.
func onSegment(h *fakeHost) {
	h.identity = map[int]netif.Identity{7: {Addrs: fixture.Prefixes("10.0.0.11/24"), Gateway: netip.MustParseAddr("10.0.0.254")}}
}

// setKeys lets Consul show keys, and waits until the agent has looked at them.
func (h *fakeHost) setKeys(keys *leasestate.State, inLine map[string]int) {
	h.mu.Lock()
	h.inLine = inLine
	h.mu.Unlock()
	h.keys.Set(keys)
	synctest.Wait()
	time.Sleep(lineDebounce)
	synctest.Wait()
}

// lockOf returns how the host contends for an address.
func (h *fakeHost) lockOf(vip string) lease.Lock {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.contenders[vip].lock
}

func (h *fakeHost) dead(vip string) string { return h.lockOf(vip).Dead }

func TestTheFirstTwoInLineCheckAHost(t *testing.T) {
	const vip = "10.0.0.1"
	noAddress, ours := fixture.OwnerHost, fixture.OwnerHost
	noAddress.Host, ours.MAC = "", "02:00:00:00:00:07"
	for name, test := range map[string]struct {
		lines  string
		owner  peer.Owner
		inLine map[string]int
		checks int
	}{
		"first":                   {"", fixture.OwnerHost, map[string]int{vip: 0}, 1},
		"second":                  {"", fixture.OwnerHost, map[string]int{vip: 1}, 1},
		"third":                   {"", fixture.OwnerHost, map[string]int{vip: 2}, 0},
		"no candidate":            {"", fixture.OwnerHost, nil, 0},
		"strict":                  {`takeover = "strict"`, fixture.OwnerHost, map[string]int{vip: 0}, 0},
		"off":                     {"host_check { misses = 0 }", fixture.OwnerHost, map[string]int{vip: 0}, 0},
		"an older owner":          {"", noAddress, map[string]int{vip: 0}, 0},
		"this host, another name": {"", ours, map[string]int{vip: 0}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runFakeHost(t, fixture.Config(t, "", vip+" "+test.lines), onSegment, func(h *fakeHost) {
				h.setKeys(fixture.OwnedBy(test.owner, "s2", 5, vip), test.inLine)
				assert.Len(t, h.checks.Running(), test.checks)
			})
		})
	}
}

// Each node that has been checked is a series of the metrics. Hosts may be replaced under new names for ever.
func TestMissesOfFormerHosts(t *testing.T) {
	const vip = "10.0.0.1"
	runFakeHost(t, fixture.Config(t, "", vip), onSegment, func(h *fakeHost) {
		keys := leasestate.NewKeys("p")
		for i := range 3 * maxMissSeries {
			record := leasestate.Record{State: leasestate.RecordHeld, Node: fmt.Sprint("spot-", i), Session: "s", Owner: fixture.OwnerHost.Encode()}
			pairs := api.KVPairs{{Key: keys.Lock(vip), Value: record.Encode(), Session: "s", ModifyIndex: uint64(i + 1)}}
			h.setKeys(leasestate.New(keys, pairs, uint64(i+1)), map[string]int{vip: 0})
			require.Len(t, h.checks.Running(), 1)
			h.checks.Running()[0].AllMissed.Add(1)
		}
		found, err := h.agent.reporter.request(context.Background())
		require.NoError(t, err)
		require.LessOrEqual(t, len(found.Counters.HostCheckMisses), maxMissSeries)
		require.Equal(t, uint64(1), found.Counters.HostCheckMisses[fmt.Sprint("spot-", 3*maxMissSeries-1)])
	})
}

func TestOneCheckForAllAddressesOfAHost(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", "10.0.0.2", "10.0.0.3 host_check { misses = 5 }"), onSegment, func(h *fakeHost) {
		all := map[string]int{"10.0.0.1": 0, "10.0.0.2": 1, "10.0.0.3": 0}
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1", "10.0.0.2", "10.0.0.3"), all)
		checks := h.checks.Running()
		require.Len(t, checks, 2, "one for each setting")
		for _, c := range checks {
			assert.Equal(t, fixture.OwnerHost.Station(), c.Host)
			assert.Equal(t, netip.MustParseAddr("10.0.0.11"), c.Source)
			assert.Equal(t, announcer.Witnesses{
				Gateway: announcer.Host{Addr: netip.MustParseAddr("10.0.0.254")},
				Others:  []announcer.Host{{Addr: netip.MustParseAddr("10.0.0.33"), MACs: peer.ParseMACs([]string{"02:00:00:00:00:33"})}},
			}, c.Witnesses())
		}
		canary := checks[0].Canary
		assert.Contains(t, []string{"10.0.0.1", "10.0.0.3"}, canary().Addr.String())
		h.keys.Set(fixture.OwnedBy(fixture.OwnerHost, "s2", 6, "10.0.0.2"))
		assert.Contains(t, []string{"10.0.0.2", "invalid IP"}, canary().Addr.String(), "the others were handed over")
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 7, "10.0.0.1"), all)
		assert.Len(t, h.checks.Running(), 1)
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 8), all)
		assert.Empty(t, h.checks.Running())
	})
}

// A host that lives may lack its own address and one of the floating ones.
func TestEachMissHasAnotherCanary(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", "10.0.0.2"), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1", "10.0.0.2"), map[string]int{"10.0.0.1": 0, "10.0.0.2": 0})
		check := h.checks.Running()[0]
		for _, want := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.1"} {
			check.Missed.Add(1)
			assert.Equal(t, want, check.Canary().Addr.String())
		}
	})
}

// Two reloads at once close an interface and open it anew. The check on the closed one has ended.
func TestHostCheckOnAnInterfaceOpenedAnew(t *testing.T) {
	const other = `10.0.0.2 interface = "eth1"`
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", other), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1"), map[string]int{"10.0.0.1": 0})
		before := h.checks.Running()
		require.Len(t, before, 1)
		h.since(func() { h.reload <- fixture.Config(t, "", other) })
		h.since(func() { h.reload <- fixture.Config(t, "", "10.0.0.1", other) })
		time.Sleep(lineDebounce)
		synctest.Wait()
		after := h.checks.Running()
		require.Len(t, after, 1)
		assert.NotSame(t, before[0], after[0])
	})
}

func TestADeadHostLosesItsAddresses(t *testing.T) {
	vips := []string{"10.0.0.1", "10.0.0.2"}
	inLine := map[string]int{vips[0]: 0, vips[1]: 0}
	runFakeHost(t, fixture.Config(t, "", vips...), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vips[0]), inLine)
		check := h.checks.Running()[0]
		check.IsHeard()
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 6, vips...), inLine)
		check.DiesNow()
		assert.Equal(t, "s2", h.dead(vips[0]))
		assert.Empty(t, h.dead(vips[1]), "not heard since it became the owner")

		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s3", 7, vips...), inLine)
		assert.Empty(t, h.dead(vips[0]), "another session has the lock")
		assert.Len(t, h.logged("a host does not answer on the wire", "node"), 1)
	})
}

func TestAHostThatWasNotDead(t *testing.T) {
	const vip = "10.0.0.1"
	inLine := map[string]int{vip: 0}
	runFakeHost(t, fixture.Config(t, "", vip), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vip), inLine)
		for _, misses := range []int{8, 16, 32, 32} {
			checks := h.checks.Running()
			require.Len(t, checks, 1)
			assert.Equal(t, misses, checks[0].Misses)
			checks[0].IsHeard()
			checks[0].DiesNow()
			require.Equal(t, "s2", h.dead(vip))
			checks[0].IsHeard()
			require.Empty(t, h.dead(vip))
			time.Sleep(lineDebounce)
			synctest.Wait()
		}
		check := h.checks.Running()[0]
		check.IsHeard()
		check.DiesNow()
		time.Sleep(wronglyDead)
		check.IsHeard()
		time.Sleep(lineDebounce)
		synctest.Wait()
		assert.Len(t, h.logged("the host was not dead: it may miss more from now on", "node"), 4)
		time.Sleep(doubledFor)
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 8, vip), inLine)
		assert.Equal(t, 8, h.checks.Running()[0].Misses, "after a day")
	})
}

// A host whose addresses were all taken is still checked for a while: it may come back.
func TestADeadHostIsHeardAgain(t *testing.T) {
	const vip = "10.0.0.1"
	runFakeHost(t, fixture.Config(t, "", vip), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vip), map[string]int{vip: 0})
		check := h.checks.Running()[0]
		check.IsHeard()
		check.DiesNow()
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 6), nil)
		require.Len(t, h.checks.Running(), 1)
		time.Sleep(wronglyDead)
		synctest.Wait()
		assert.Empty(t, h.checks.Running())
	})
}

func TestHostCheckWithoutAWitness(t *testing.T) {
	const vip = "10.0.0.1"
	alone := func(h *fakeHost) {
		h.identity = map[int]netif.Identity{7: {Addrs: fixture.Prefixes("192.168.0.11/24", "10.0.0.11/29")}}
	}
	runFakeHost(t, fixture.Config(t, "", vip), alone, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vip), map[string]int{vip: 0})
		assert.Equal(t, []any{"h2"}, h.logged("host check without effect: no witness, neither a gateway nor a third member, can prove that this host is heard", "node"))
	})
}

// Keys that change while the loop does something else are not overlooked.
func TestKeysThatChangeMeanwhile(t *testing.T) {
	const vip = "10.0.0.1"
	runFakeHost(t, fixture.Config(t, "", vip), onSegment, func(h *fakeHost) {
		time.Sleep(lineDebounce) // the checks of the start are over
		synctest.Wait()
		h.mu.Lock()
		h.inLine = map[string]int{vip: 0}
		h.mu.Unlock()
		h.onPrioritize = func() { h.keys.Set(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vip)) }
		h.priority <- 1
		synctest.Wait()
		time.Sleep(lineDebounce)
		synctest.Wait()
		assert.Len(t, h.checks.Running(), 1)
	})
}

// The limits that package hostwatch promises.
const (
	lineDebounce  = 250 * time.Millisecond
	wronglyDead   = 10 * time.Second
	doubledFor    = 24 * time.Hour
	maxMissSeries = 100
)
