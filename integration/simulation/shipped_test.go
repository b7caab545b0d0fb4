package simulation

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// TestMostClustersHaveTheShippedTimings looks at the clusters of the gate, and at those of a long run.
func TestMostClustersHaveTheShippedTimings(t *testing.T) {
	for _, clusters := range []uint64{100, 500} {
		shares := map[string][]bool{} // by timing, of the clusters that use it
		for seed := range clusters {
			synctest.Test(t, func(*testing.T) {
				c := newCluster(clustersPerSeed + seed)
				defer c.consul.Close()
				for timing, isShipped := range shippedTimings(c.base) {
					shares[timing] = append(shares[timing], isShipped)
				}
			})
		}
		assert.Len(t, shares, 9)
		for timing, all := range shares {
			tuned := len(slices.DeleteFunc(slices.Clone(all), func(isShipped bool) bool { return isShipped }))
			assert.LessOrEqual(t, 2*tuned, len(all), "clusters with another %s", timing)
		}
	}
}

// shippedTimings tells for each timing that a configuration uses whether it has the default.
func shippedTimings(cfg config.Config) map[string]bool {
	like := shipped.VIPs[0]
	is := map[string]bool{"session_ttl": cfg.Consul.SessionTTL == shipped.Consul.SessionTTL, "check_ttl": cfg.Consul.CheckTTL == shipped.Consul.CheckTTL}
	for _, v := range cfg.VIPs {
		is["dead_man"], is["announce"] = v.DeadMan == like.DeadMan, v.Announce == like.Announce
		if v.Takeover != config.TakeoverStrict {
			is["host_check"] = v.HostCheck == like.HostCheck
		}
		if v.PreemptDelay > 0 {
			is["preempt_delay"] = v.PreemptDelay == config.DefaultPreemptDelay
		}
	}
	for _, c := range cfg.Checks {
		like := web
		if isLocal(c) {
			like = store
		}
		is["check "+c.Name] = c.Interval == like.Interval && c.Timeout == like.Timeout && c.Rise == like.Rise && c.Fall == like.Fall
	}
	for _, h := range cfg.Hooks {
		is["hook timeout"] = h.Timeout == config.DefaultHookTimeout
	}
	return is
}
