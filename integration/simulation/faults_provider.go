package simulation

import (
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// providerFaults concern addresses with bind = false.
var providerFaults = []kind{
	{name: "hook cannot attach", weight: 4, lengths: []time.Duration{5 * sec, 20 * sec, 50 * sec, 100 * sec}, begin: hookCannotAttach, cause: availability.FailedCheck, address: true},
}

// hookCannotAttach moves an address and its group into a cloud, where the hook fails on one host or on all. That one host is
// preferred, so that it gets a turn. If the hook fails on all hosts, only that host's is repaired before the fault ends.
func hookCannotAttach(c *cluster, f fault) func() {
	addr, one := c.addrs[f.addr], c.at(f)
	group := c.groupOf(addr)
	hosts := slices.DeleteFunc(c.allHosts(), func(h *host) bool { return h.kernel.absent }) // these would refuse the way back
	repair := one.breakHook()
	everywhere := f.draw%2 == 0
	if everywhere {
		defer eachOf(slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return h == one }), (*host).breakHook)()
	}
	defer eachOf(hosts, func(h *host) func() {
		return c.reconfigure(h, func(cfg *config.Config) {
			moveToCloud(cfg, group...)
			if i := slices.IndexFunc(cfg.VIPs, func(v config.VIP) bool { return v.Addr() == addr }); i >= 0 && !everywhere {
				cfg.VIPs[i].PreemptDelay = sec
				if h == one {
					cfg.VIPs[i].Priority = 0
				}
				placeGroup(cfg, i)
			}
		})
	})()
	time.Sleep(f.lasts)
	if everywhere {
		c.judge.then(f, availability.FailedCheck, one)
		repair()
	} else {
		defer repair()
	}
	for began := time.Now(); time.Since(began) < 2*c.attachWithin(); time.Sleep(settleStep) {
		if c.attachedHost(addr) != nil || !c.inCloud(addr) || !c.anyCanAttach(addr) || c.failures.any() {
			break
		}
	}
	c.judge.then(f, availability.FailedCheck, nil)
	return nil
}
