package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
	"github.com/consul-vip/consul-vip/netif"
)

// otherHas returns keys in which another member has these addresses of its own, as a JSON list.
func otherHas(own string) *leasestate.State {
	return fixture.KeysWith(map[string][2]string{"p/.members/h2": {`{"node":"h2","links":[{"interface":"eth0","addrs":` + own + `}]}`, "s2"}})
}

// has gives eth0 these addresses of its own.
func (h *fakeHost) has(own ...string) {
	h.mu.Lock()
	h.identity = map[int]netif.Identity{7: {Addrs: fixture.Prefixes(own...)}}
	h.mu.Unlock()
	h.events <- netif.IdentityChanged{Index: 7}
	synctest.Wait()
}

// remoteAfter reports whether the host ranks as one outside an address's subnet, some time from now.
func (h *fakeHost) remoteAfter(d time.Duration, addr string) bool {
	time.Sleep(d)
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.contenders[addr].lock.Remote
}

const bothSubnets = `["10.0.0.2/24","10.9.0.2/24","fd00::2/64"]`

func TestHostThatLosesItsOwnAddressRanksAsOutside(t *testing.T) {
	for addr, own := range map[string]string{"10.0.0.100": "10.0.0.1/24", "fd00::100": "fd00::1/64"} {
		for _, named := range []string{"", ` interface = "eth0"`} {
			runFakeHost(t, fixture.Config(t, "", addr+named), func(h *fakeHost) { h.keys.Set(otherHas(bothSubnets)) }, func(h *fakeHost) {
				assert.Equal(t, named != "", h.remoteAfter(0, addr), "it has never had the subnet, or has only a route")
				for _, left := range [][]string{nil, {"10.9.0.1/24"}} {
					h.has(append(left, own)...)
					assert.False(t, h.remoteAfter(time.Minute, addr))
					h.has(left...)
					assert.False(t, h.remoteAfter(subnetGrace-time.Millisecond, addr), "it may be a reconfiguration")
					assert.True(t, h.remoteAfter(time.Millisecond, addr), "it is left with %s", left)
				}

				h.keys.Set(otherHas(`[]`))
				assert.False(t, h.remoteAfter(time.Minute, addr), "no member has the subnet")
				h.keys.Set(otherHas(bothSubnets))
				assert.False(t, h.remoteAfter(subnetGrace-time.Millisecond, addr), "all may be getting their addresses back")
				assert.True(t, h.remoteAfter(time.Millisecond, addr))
				h.has(own)
				assert.False(t, h.remoteAfter(0, addr))
			})
		}
	}
}

// In a migration, keepalived has bound the virtual IPs of a routed block, in which only another member has an address of its own.
func TestVirtualIPOfAnotherProgramIsNoOwnAddress(t *testing.T) {
	const first, second = "203.0.113.5", "203.0.113.6"
	prepare := func(h *fakeHost) {
		h.keys.Set(otherHas(`["10.0.0.2/24","203.0.113.2/29"]`))
		h.identity = map[int]netif.Identity{7: {Addrs: fixture.Prefixes("10.0.0.1/24", second+"/29")}}
	}
	runFakeHost(t, fixture.Config(t, "", first+` interface = "eth0"`, second+` interface = "eth0"`), prepare, func(h *fakeHost) {
		h.has("10.0.0.1/24")
		assert.False(t, h.remoteAfter(time.Minute, first))
		assert.False(t, h.remoteAfter(0, second))
	})
}

func TestEachSubnetHasItsOwnGrace(t *testing.T) {
	const first, second = "10.0.0.100", "fd00::100"
	runFakeHost(t, fixture.Config(t, "", first, second), func(h *fakeHost) { h.keys.Set(otherHas(bothSubnets)) }, func(h *fakeHost) {
		h.has("10.0.0.1/24", "fd00::1/64")
		h.has("fd00::1/64")
		time.Sleep(time.Second)
		h.has()
		assert.True(t, h.remoteAfter(subnetGrace-time.Second, first))
		assert.False(t, h.remoteAfter(0, second))
		assert.True(t, h.remoteAfter(time.Second, second))
	})
}
