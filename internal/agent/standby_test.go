package agent

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const standbyHook = `hook "stop" {
	on = ["standby"]
	command = ["stop"]
}
`

// keysWithLock returns keys with the lock of an address. Without a session the lock is free.
func keysWithLock(addr, node, session string) *kv.State {
	return &kv.State{Locks: map[string]kv.Lock{addr: {Session: session, Record: kv.Record{State: kv.RecordHeld, Node: node, Session: session}}}}
}

func TestStandby(t *testing.T) {
	const (
		first  = "standby 10.0.0.1 eth0: started"
		second = "standby 10.0.0.2 eth0: started"
		pool   = "pool \"p\" {\naddresses = [\"10.0.0.200-10.0.0.209\"]\nservices = [\"web\"]\n}\n"
	)
	leftOver := func(prefix string) func(*fakeHost) {
		return func(h *fakeHost) {
			h.leftovers = map[Place]Leftover{{7, netip.MustParsePrefix(prefix)}: {leftAddress{host: h, name: prefix}, 5 * time.Second}}
		}
	}
	const unboundPool = "pool \"p\" {\naddresses = [\"10.0.0.200-10.0.0.209\"]\nservices = [\"web\"]\nbind = false\n}\n"
	locked := func(addr, node, session string) func(*fakeHost) {
		return func(h *fakeHost) { h.keys.Set(keysWithLock(addr, node, session)) }
	}
	for name, test := range map[string]struct {
		head, other string
		prepare     func(*fakeHost)
		want        []string
	}{
		"a host without addresses":         {other: "10.0.0.2", want: []string{first, second}},
		"another host has an unbound one":  {other: "10.0.0.2 bind = false", prepare: locked("10.0.0.2", "h2", "s"), want: []string{first}},
		"one has no interface":             {other: "10.9.0.2", want: []string{first}},
		"one is left over":                 {other: "10.0.0.2", prepare: leftOver("10.0.0.2/32")},
		"with another prefix length":       {other: "10.0.0.2", prepare: leftOver("10.0.0.2/25")},
		"one of a pool is left over":       {head: pool, other: "10.0.0.2", prepare: leftOver("10.0.0.200/32")},
		"it holds an unbound one":          {other: "10.0.0.2 bind = false", prepare: locked("10.0.0.2", "h1", "s")},
		"it holds one of an unbound pool":  {head: unboundPool, other: "10.0.0.2", prepare: locked("10.0.0.200", "h1", "s")},
		"it has lost an unbound one":       {other: "10.0.0.2 bind = false", prepare: locked("10.0.0.2", "h1", ""), want: []string{first}},
		"it holds one that a boot removed": {other: "10.0.0.2 bind = false", prepare: locked("10.0.0.1", "h1", "s"), want: []string{first}},
		"keepalived has one":               {other: "10.0.0.2", prepare: func(h *fakeHost) { h.setForeign(netip.MustParseAddr("10.0.0.2")) }},
		"a second agent has its own":       {other: "10.0.0.2", prepare: leftOver("10.0.0.3/32"), want: []string{first, second}},
	} {
		t.Run(name, func(t *testing.T) {
			runFakeHost(t, fixture.Config(t, standbyHook+test.head, "10.0.0.1", test.other), test.prepare, func(h *fakeHost) {
				assert.Equal(t, test.want, h.hooks.Texts())
			})
		})
	}
}

func TestStandbyWaitsForConsulBesideAnUnboundAddress(t *testing.T) {
	runFakeHost(t, fixture.Config(t, standbyHook, "10.0.0.1", "10.0.0.2 bind = false"), nil, func(h *fakeHost) {
		time.Sleep(time.Minute)
		assert.Empty(t, h.hooks.Texts())
		h.keys.Set(keysWithLock("10.0.0.2", "h2", "s"))
		synctest.Wait()
		assert.Equal(t, []string{"standby 10.0.0.1 eth0: started"}, h.hooks.Texts())
	})
}

// The keys and the host's name come from two requests to Consul, which may be answered in either order.
func TestStandbyWaitsForTheHostsName(t *testing.T) {
	for name, test := range map[string]struct {
		keys *kv.State
		want []string
	}{
		"it holds the unbound address": {keys: keysWithLock("10.0.0.2", "h1", "s")},
		"the unbound address is free":  {keys: keysWithLock("10.0.0.2", "h2", ""), want: []string{"standby 10.0.0.1 eth0: started"}},
	} {
		t.Run(name, func(t *testing.T) {
			keysComeFirst := func(h *fakeHost) {
				h.nameless.Store(true)
				h.keys.Set(test.keys)
			}
			runFakeHost(t, fixture.Config(t, standbyHook, "10.0.0.1", "10.0.0.2 bind = false"), keysComeFirst, func(h *fakeHost) {
				h.nameless.Store(false)
				h.keys.Set(test.keys)
				synctest.Wait()
				assert.Equal(t, test.want, h.hooks.Texts())
			})
		})
	}
}

func TestNoStandbyAtAReload(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		h.reload <- fixture.Config(t, standbyHook, "10.0.0.1", "10.0.0.2")
		synctest.Wait()
		assert.Len(t, h.agent.slots, 2)
		assert.Empty(t, h.hooks.Texts())
	})
}
