package agent

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/netif"
)

// An address with bind = false ignores the kernel and the links.
func TestUnboundAddress(t *testing.T) {
	cfg := fixture.Config(t, `hook "attach" {
		on = ["acquired"]
		command = ["attach"]
	}`, "10.0.0.1 bind = false", "10.0.0.2")
	runFakeHost(t, cfg, nil, func(h *fakeHost) {
		assert.Equal(t, []netip.Addr{netip.MustParseAddr("10.0.0.2")}, h.cleared, "somebody else may have it bound")
		v := h.agent.slots[netip.MustParseAddr("10.0.0.1")].vip
		require.Empty(t, v.Link().Name)
		for _, e := range []netif.Event{
			netif.AddressRemoved{Addr: v.Config().Addr(), Index: 7}, netif.AddressForeign{Addr: v.Config().Addr()}, netif.Resync{},
			netif.LinkChanged{Index: 7},
		} {
			h.events <- e
		}
		synctest.Sleep(time.Second)
		assert.NoError(t, h.ineligible("10.0.0.1"))
		require.ErrorIs(t, h.ineligible("10.0.0.2"), link.ErrDown)

		// A reload sets bind = true.
		calls := h.since(func() { h.reload <- fixture.Config(t, "", "10.0.0.1", "10.0.0.2") })
		assert.Contains(t, calls, "release 10.0.0.1: "+errMoved.Error())
		assert.Equal(t, "eth0", h.agent.slots[netip.MustParseAddr("10.0.0.1")].vip.Link().Name)
	})
}

// lock is what the host contends for.
func (h *fakeHost) lock(addr string) contendedLock {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.contenders[addr].lock
}

func TestHooksOfFitness(t *testing.T) {
	f := &fakeServices{unfit: map[string]string{"web": "no disk"}, asked: map[string]int{}}
	const checks = `check "web" { service = "web" }`
	runFakeHost(t, fixture.Config(t, checks, `10.0.0.1 require = ["web"]`, "10.0.0.2"), withServices(f), func(h *fakeHost) {
		synctest.Sleep(500 * time.Millisecond)
		assert.Equal(t, []string{"unfit 10.0.0.1 eth0: check web: no disk"}, h.hooks.Texts())
		f.set("web", "no memory") // is the same state for another reason
		time.Sleep(2 * time.Second)
		assert.Empty(t, h.hooks.Texts())
		f.set("web", "")
		synctest.Sleep(2 * time.Second)
		assert.Equal(t, []string{"fit 10.0.0.1 eth0: all checks succeed"}, h.hooks.Texts())
		h.reload <- fixture.Config(t, "", "10.0.0.1", "10.0.0.2")
		time.Sleep(2 * time.Second)
		assert.Empty(t, h.hooks.Texts())
	})
}

// A reload applies changed hooks without touching any address.
func TestReloadOfHooks(t *testing.T) {
	const prepare = `hook "drain" {
		on = ["pre_release"]
		command = ["drain"]
		timeout = "7s"
		vips = ["10.0.0.1"]
	}`
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", "10.0.0.2"), nil, func(h *fakeHost) {
		require.Zero(t, h.lock("10.0.0.1").PrepareTimeout)
		calls := h.since(func() { h.reload <- fixture.Config(t, prepare, "10.0.0.1", "10.0.0.2") })
		assert.ElementsMatch(t, []string{"update 10.0.0.1: 100, 0s", "update 10.0.0.2: 100, 0s"}, calls)
		lock := h.lock("10.0.0.1")
		assert.Equal(t, 7*time.Second, lock.PrepareTimeout)
		assert.Zero(t, h.lock("10.0.0.2").PrepareTimeout)
		lock.Delegate.Prepare(context.Background(), errTest)
		lock.Delegate.Kept()
		assert.Equal(t, []string{"pre_release 10.0.0.1 eth0: ended by a test", "acquired 10.0.0.1 eth0: it was not given away after all"}, h.hooks.Texts())
		h.reload <- fixture.Config(t, "", "10.0.0.1", "10.0.0.2")
		synctest.Wait()
		assert.Zero(t, h.lock("10.0.0.1").PrepareTimeout)
		h.lock("10.0.0.1").Delegate.Kept()
		assert.Equal(t, []string{"acquired 10.0.0.1 eth0: it was not given away after all"}, h.hooks.Texts(), "it may be prepared already")
		assert.False(t, h.hooks.Ended)
	})
}
