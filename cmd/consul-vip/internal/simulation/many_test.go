package simulation

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

const (
	manyHosts = 20
	manyAddrs = 200
)

// TestManyHosts has twenty hosts share two hundred addresses, ten each. Then one of them crashes, and
// the others share what it had.
func TestManyHosts(t *testing.T) {
	if race {
		t.Skip("takes minutes with the race detector; other tests run the same code with it")
	}
	synctest.Test(t, func(t *testing.T) {
		c := newManyHosts()
		var before map[string]int
		crashes := kind{name: "crash of one of many", machine: true, begin: func(c *cluster, f fault) (end func()) {
			before = c.spread()
			return crash(c, f)
		}}
		c.run([][]fault{{{number: 1, kind: &crashes, lasts: 5 * time.Second}}})
		require.Empty(t, c.failures.String())
		require.Len(t, before, manyHosts)
		for name, n := range before {
			assert.InDelta(t, manyAddrs/manyHosts, n, 3, name)
		}
		moves := 0
		for _, n := range c.moves() {
			moves += n
		}
		assert.Equal(t, manyAddrs+before["h1"], moves, "only the addresses of the dead host move")
	})
}

// newManyHosts is a cluster without anything that is drawn.
func newManyHosts() *cluster {
	cfg := config.Config{LogLevel: hclog.Info, Consul: config.Consul{
		Prefix: config.DefaultPrefix, Service: config.DefaultService, SessionTTL: 10 * time.Second, CheckTTL: 3 * time.Second,
	}}
	for i := range manyAddrs {
		addr := newOwnAddrs(byte(50 + i)).v4
		cfg.VIPs = append(cfg.VIPs, config.VIP{
			Prefix: netip.PrefixFrom(addr, addr.BitLen()), Interface: ifname, Priority: config.DefaultPriority,
			OnConflict: config.ConflictExit, OnLoss: config.LossExit, Takeover: config.TakeoverProbe,
			DeadMan: 5 * time.Second, Announce: config.Announce{Interval: 10 * time.Second, Jitter: time.Second},
			HostCheck: config.HostCheck{Interval: config.DefaultHostCheckInterval, Misses: config.DefaultHostCheckMisses},
		})
	}
	c := newClusterOf(1, rand.New(rand.NewPCG(1, 0)), cfg, manyHosts)
	c.theme, c.net.segment.noise = anyFaults, 0
	for _, h := range c.hosts {
		h.original, h.config = &c.base, &c.base
	}
	return c
}
