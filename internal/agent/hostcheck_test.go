package agent

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// onSegment gives the host an own address.
func onSegment(h *fakeHost) {
	h.identity = map[int]netif.Identity{7: {Addrs: fixture.Prefixes("10.0.0.11/24"), Gateway: netip.MustParseAddr("10.0.0.254")}}
}

// setKeys lets Consul show keys, and waits until the agent has looked at them.
func (h *fakeHost) setKeys(keys *kv.State, inLine map[string]int) {
	h.mu.Lock()
	h.inLine = inLine
	h.mu.Unlock()
	h.keys.Set(keys)
	synctest.Wait()
	synctest.Sleep(lineDebounce)
}

// lockOf returns how the host contends for an address.
func (h *fakeHost) lockOf(vip string) contendedLock {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.contenders[vip].lock
}

func (h *fakeHost) dead(vip string) string { return h.lockOf(vip).Dead }

// Two quick reloads close an interface and reopen it. The host check has ended with the old link, and must start again.
func TestHostCheckOnAnInterfaceOpenedAnew(t *testing.T) {
	const other = `10.0.0.2 interface = "eth1"`
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", other), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1"), map[string]int{"10.0.0.1": 0})
		before := h.checks.Running()
		require.Len(t, before, 1)
		h.since(func() { h.reload <- fixture.Config(t, "", other) })
		h.since(func() { h.reload <- fixture.Config(t, "", "10.0.0.1", other) })
		synctest.Sleep(lineDebounce)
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

// Keys that change while the loop does something else are not overlooked.
func TestLoopSeesKeysThatChangeWhileItIsBusy(t *testing.T) {
	const vip = "10.0.0.1"
	runFakeHost(t, fixture.Config(t, "", vip), onSegment, func(h *fakeHost) {
		synctest.Sleep(lineDebounce) // the checks of the start are over
		h.mu.Lock()
		h.inLine = map[string]int{vip: 0}
		h.mu.Unlock()
		h.onPrioritize = func() { h.keys.Set(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vip)) }
		h.priority <- 1
		synctest.Wait()
		synctest.Sleep(lineDebounce)
		assert.Len(t, h.checks.Running(), 1)
	})
}

// A member that becomes first in line just as the owner dies has never heard the owner, and cannot declare it dead. So this
// host, which was first until then, sets Overtaken on its lock.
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

// lineDebounce is how long package hostwatch waits for further changes.
const lineDebounce = 250 * time.Millisecond
