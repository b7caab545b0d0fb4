package agent

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/netif"
)

// setDeleted sets which interface does not exist; 0: all do.
func (h *fakeHost) setDeleted(index int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deleted = index
}

// relocates returns what the agent does because of an event, including the search for interfaces.
func (h *fakeHost) relocates(e netif.Event) []string {
	return h.since(func() {
		h.events <- e
		time.Sleep(relocateDelay)
	})
}

var (
	eth1Deleted = netif.LinkChanged{Index: 8, Name: "eth1", Removed: true}
	eth1Created = netif.LinkChanged{Index: 8, Name: "eth1", Up: true, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 8}}
	onTwoLinks  = []string{"10.0.0.1", `10.0.0.2 interface = "eth1"`, `10.0.0.3 interface = "eth1"`}
)

func TestADeletedInterfaceConcernsOnlyItsAddresses(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", onTwoLinks...), nil, func(h *fakeHost) {
		h.setDeleted(8)
		calls := h.relocates(eth1Deleted)
		assert.Contains(t, calls, "close eth1")
		assert.NotContains(t, calls, "contend for 10.0.0.1")
		require.NoError(t, h.ineligible("10.0.0.1"))
		require.ErrorIs(t, h.ineligible("10.0.0.2"), errNoLink)
		assert.Empty(t, h.relocates(netif.IdentityChanged{}), "the reason is the same")
		assert.Equal(t, []any{2.}, h.logged("not eligible", "addresses"))

		h.setDeleted(0)
		assert.Contains(t, h.relocates(eth1Created), "open eth1")
		require.NoError(t, h.ineligible("10.0.0.2"))
		assert.Equal(t, []any{2.}, h.logged("found the interface", "addresses"))
	})
}

// An interface that returns from another namespace has its index again, but its sockets are dead.
func TestAnInterfaceThatWasAwayGetsANewWire(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", onTwoLinks...), nil, func(h *fakeHost) {
		h.since(func() { h.events <- eth1Deleted })
		assert.Subset(t, h.relocates(eth1Created), []string{"close eth1", "open eth1"})
		require.NoError(t, h.ineligible("10.0.0.2"))
	})
}

func TestStartAndReloadWithoutOneInterface(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", onTwoLinks...), func(h *fakeHost) { h.deleted = 8 }, func(h *fakeHost) {
		require.NoError(t, h.ineligible("10.0.0.1"))
		require.ErrorIs(t, h.ineligible("10.0.0.2"), errNoLink)
		h.since(func() { h.reload <- fixture.Config(t, "", "10.0.0.1", `10.0.0.2 interface = "eth1"`+"\npriority = 3") })
		require.NoError(t, h.agent.reloadErr)

		h.setDeleted(0)
		assert.Contains(t, h.relocates(eth1Created), "contend for 10.0.0.2")
		require.NoError(t, h.ineligible("10.0.0.2"))
	})
}

func TestNothingStartsAgainDuringAStop(t *testing.T) {
	slow := func(h *fakeHost) { h.mayRelease, h.deleted = make(chan struct{}), 8 }
	runFakeHost(t, fixture.Config(t, "", onTwoLinks...), slow, func(h *fakeHost) {
		h.since(func() { h.stop(errTest) })
		h.setDeleted(0)
		assert.Empty(t, h.relocates(eth1Created))
		close(h.mayRelease)
	})
}

func TestStartWithoutAnyInterface(t *testing.T) {
	for name, test := range map[string]struct {
		vips            []string
		mayIdle, starts bool
	}{
		"in a job":                 {[]string{"10.9.0.1", `10.9.0.2 interface = "vlan9"`}, true, true},
		"outside the job":          {[]string{"10.9.0.1"}, false, false},
		"an interface is misspelt": {[]string{"10.9.0.1", `10.0.0.1 interface = "eht0"`}, true, false},
	} {
		runFakeHost(t, fixture.Config(t, "", test.vips...), func(h *fakeHost) { h.mayIdle = test.mayIdle }, func(h *fakeHost) {
			assert.Equal(t, test.starts, len(h.result) == 0, name)
		})
	}
}

func TestReloadWithAnotherSubnet(t *testing.T) {
	const here, there, none = "10.0.0.1", "10.9.0.1", "without 10.0.0.1, this host could serve no address"
	for name, test := range map[string]struct {
		from, to []string
		refusal  string
	}{
		"added":                                {[]string{here}, []string{here, there}, ""},
		"added with its interface":             {[]string{here}, []string{here, there + ` interface = "vlan9"`}, ""},
		"its interface is named later":         {[]string{here, there}, []string{here, there + ` interface = "vlan9"`}, ""},
		"replaced on an idle host":             {[]string{there}, []string{"10.9.0.2"}, ""},
		"another address is left":              {[]string{here}, []string{"10.0.0.2", there}, ""},
		"it replaces the only address":         {[]string{here}, []string{there}, none},
		"it alone is left":                     {[]string{here, there}, []string{there}, none},
		"a routed address loses its interface": {[]string{here, there + ` interface = "eth0"`}, []string{here, there}, "no such interface"},
	} {
		runFakeHost(t, fixture.Config(t, "", test.from...), func(h *fakeHost) { h.mayIdle = true }, func(h *fakeHost) {
			calls := h.since(func() { h.reload <- fixture.Config(t, "", test.to...) })
			if test.refusal == "" {
				assert.NoError(t, h.agent.reloadErr, name)
				assert.Len(t, h.agent.slots, len(test.to), name)
				return
			}
			assert.ErrorContains(t, h.agent.reloadErr, test.refusal, name)
			assert.Empty(t, calls, name)
		})
	}
}
