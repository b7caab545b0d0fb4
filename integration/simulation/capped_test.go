package simulation

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// TestCappedCrash starts a cluster with the lowest max_arp_rate, and crashes the host with the most addresses. No port
// exceeds the rate, and the other hosts have all addresses in time.
func TestCappedCrash(t *testing.T) {
	needsOverlay(t)
	if race || testing.Short() {
		t.Skip("takes long, and minutes with the race detector; other tests run the same code with it")
	}
	for name, tt := range map[string]struct {
		hosts, addrs int
		dropsPings   bool
		within       time.Duration
	}{
		"a hundred addresses":               {3, 100, false, 6 * time.Minute}, // seconds, unless Consul notices first
		"a hundred addresses without pings": {3, 100, true, 6 * time.Minute},
		"twenty hosts without pings":        {20, 1, true, 30*sec + tolerated},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCapped(tt.hosts, tt.addrs, tt.dropsPings)
				var took time.Duration
				crashes := kind{name: "crash behind inspection", machine: true, begin: func(c *cluster, f fault) (end func()) {
					time.Sleep(c.feltFor())
					spread := c.spread()
					for i, h := range c.hosts {
						if spread[h.name] > spread[c.hosts[f.host].name] {
							f.host = i
						}
					}
					end, began := crash(c, f), time.Now()
					for ; c.spread()[""] > 0 && took <= tt.within; took = time.Since(began) {
						time.Sleep(settleStep)
					}
					return end
				}}
				c.run([][]fault{{{number: 1, kind: &crashes}}})
				require.Empty(t, c.failures.String())
				require.Positive(t, took)
				require.LessOrEqual(t, took, tt.within)
				t.Log("all addresses were back after", took)
			})
		})
	}
}

// TestTimeToSettleUnderTheCap has four addresses with three previous owners each. Only a rotation adds to capDelay.
func TestTimeToSettleUnderTheCap(t *testing.T) {
	const addrs, owners, rounds, slot = 4, 3, 11, 1400 * ms
	for hosts, proofs := range map[int]time.Duration{
		3: addrs * 2 * 16 * slot,
		4: addrs * owners * rounds * 4 * slot,
		7: addrs * owners * rounds * 7 * slot,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCapped(hosts, addrs, false)
			defer c.consul.Close()
			c.ledger.mostBefore = owners
			c.expectStrains(nil)
			capped := c.settleLimit()
			c.base.MaxARPRate = 0
			require.InDelta(t, proofs, capped-c.settleLimit(), float64(2*sec+tolerated), "%d hosts", hosts)
		})
	}
}

// newCapped is a cluster with a gateway and the lowest max_arp_rate.
func newCapped(hosts, addrs int, dropsPings bool) *cluster {
	cfg := plainConfig(addrs)
	cfg.MaxARPRate = config.MinARPRate
	c := newPlain(cfg, hosts).withGateway()
	for _, s := range c.net.segment.stations {
		var rule *firewall
		if dropsPings {
			rule = dropAllPings()
		}
		c.net.setFirewall(s.address(), rule)
	}
	return c
}
