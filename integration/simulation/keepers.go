package simulation

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// rivalsMeet is how long two owners may last once frames arrive, if one of them keeps the address.
const rivalsMeet = 3 * time.Second

// electorsMeet is the same with on_outage = "failover", and counts from the start.
const electorsMeet = 1500 * time.Millisecond

// drawKeeping sets on_outage = "keep" for all or some addresses of a third of the clusters, and of those with long
// outages.
func drawKeeping(seed uint64, cfg *config.Config) {
	draw := rand.New(rand.NewPCG(seed, 40))
	if draw.IntN(3) > 0 && drawTheme(seed) != outageFaults {
		return
	}
	all := draw.IntN(2) == 0
	for i := range cfg.VIPs {
		if v := &cfg.VIPs[i]; all || i == 0 || draw.IntN(2) == 0 {
			v.OnOutage, v.Takeover, v.HostCheck = config.OutageKeep, config.TakeoverProbe, shipped.VIPs[0].HostCheck
		}
	}
}

// hostsWhere returns the hosts for which is holds. It calls is with the mutex held.
func (c *cluster) hostsWhere(is func(*host) bool) []*host {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.hosts), func(h *host) bool { return !is(h) })
}

// runs reports whether the host's process makes progress. Call it with the mutex held.
func (h *host) runs() bool {
	return h.process != nil && !h.standing && !h.powerless && !h.process.gate.isClosed()
}

// keeps reports whether the host is configured to keep an address. Call it with the mutex held.
func (h *host) keeps(addr netip.Addr) bool {
	v, _ := h.vip(addr)
	return v.OnOutage.Keeps()
}

// checkKeepers checks the rules that replace the hold deadline for addresses with on_outage = "keep". Other addresses
// are not touched.
func (c *cluster) checkKeepers() {
	if !slices.ContainsFunc(c.base.VIPs, func(v config.VIP) bool { return v.OnOutage.Keeps() }) {
		return
	}
	running := c.hostsWhere((*host).runs)
	for _, addr := range c.addrs {
		for _, h := range c.hostsWhere(func(h *host) bool { return h.keeps(addr) }) {
			c.noteKeeper(h, addr, slices.Contains(running, h))
		}
		c.checkRivals(addr, running)
	}
}

// noteKeeper restarts the time for which a host may have an address without its lock, while Consul does not answer
// its process. Once Consul answers, the limit of all addresses applies.
func (c *cluster) noteKeeper(h *host, addr netip.Addr, runs bool) {
	unanswered := c.lateNow.Load() > 0 || !c.consul.Leader() || !h.consul.Connected()
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if a := h.kernel.addresses[addr]; a != nil {
		a.keptUntil = c.log.elapsed() + c.feltFor() // a reload may take that long
		if runs && unanswered {
			a.unlocked = 0
		}
	}
}

// hasKeeper reports whether one of two owners may keep the address beyond its deadline.
func (o *overlap) hasKeeper(now time.Duration) bool {
	return slices.ContainsFunc(o.owners, func(k *kernel) bool {
		a := k.addresses[o.addr]
		return a != nil && now < a.keptUntil
	})
}

// checkRivals checks that two owners outlast their excuse only while they cannot hear each other, and shortly after.
func (c *cluster) checkRivals(addr netip.Addr, running []*host) {
	failsOver := c.failsOver(addr) && c.alone.Load() && c.net.segment.noise == 0
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	o, now := c.net.client.overlaps[addr], c.log.elapsed()
	if o == nil {
		return
	}
	hindered := func(k *kernel) bool {
		return k.egress != egressSent || k.held != nil || k.slow > 0 || c.net.segment.arpless[k.mac] || !slices.Contains(running, c.named(k.name))
	}
	if !c.net.segment.whole() || slices.ContainsFunc(o.owners, hindered) {
		o.unheard = now
	}
	unknown := o.grant != nil && o.grant.excuse.name == unknownMember // they have the bound of that excuse
	if failsOver && !unknown && now-max(o.unheard, o.since) > electorsMeet && !slices.ContainsFunc(o.owners, func(k *kernel) bool { return !k.addresses[addr].ours }) {
		c.violate("two hosts answer for %s although frames have arrived for %s: %s", addr, electorsMeet, names(o.owners))
	}
	if o.overdue && now-o.unheard > c.rivalsMeetWithin() {
		o.overdue = false
		c.violate("two hosts answer for %s although frames have arrived for %s: %s", addr, c.rivalsMeetWithin(), names(o.owners))
	}
}

// rivalsMeetWithin is rivalsMeet, and more where probes get lost or have to wait.
func (c *cluster) rivalsMeetWithin() time.Duration {
	if c.net.segment.noise > 0 {
		return 2*rivalsMeet + c.capDelay()
	}
	return rivalsMeet + c.capDelay()
}

// reconfigureKeeping switches on_outage on one host, in a cluster that uses the mode.
func reconfigureKeeping(c *cluster, f fault) func() {
	if !slices.ContainsFunc(c.base.VIPs, func(v config.VIP) bool { return v.OnOutage.Keeps() }) {
		return nil
	}
	return c.reconfigure(c.at(f), func(cfg *config.Config) {
		for i := range cfg.VIPs {
			if v := &cfg.VIPs[i]; v.Addr() == c.addrs[f.addr] || f.draw%2 == 0 {
				v.OnOutage = switched(v.OnOutage, c.vipOf(v.Addr()).OnOutage)
			}
		}
	})
}

// switched returns release for a mode that keeps an address. Otherwise it returns the cluster's usual mode, but at least keep.
func switched(mode, usual config.OnOutage) config.OnOutage {
	switch {
	case mode.Keeps():
		return config.OutageRelease
	case usual.Keeps():
		return usual
	}
	return config.OutageKeep
}

// gaps measures for how long addresses have no owner. The network's mutex guards it.
type gaps struct {
	since   map[netip.Addr]time.Duration // of those without an owner
	longest map[netip.Addr]time.Duration // that has ended, since an entry was deleted
}

func newGaps() gaps { return gaps{map[netip.Addr]time.Duration{}, map[netip.Addr]time.Duration{}} }

func (g gaps) note(addr netip.Addr, owned bool, now time.Duration) {
	switch since, open := g.since[addr]; {
	case owned && open:
		g.longest[addr] = max(g.longest[addr], now-since)
		delete(g.since, addr)
	case !owned && !open:
		g.since[addr] = now
	}
}

// watchGap returns a function that tells the longest gap of an address from now on.
func (c *cluster) watchGap(addr netip.Addr) (longest func() time.Duration) {
	g := c.net.client.gaps
	c.locked(func() { delete(g.longest, addr) })
	return func() (d time.Duration) {
		c.locked(func() {
			d = g.longest[addr]
			if since, open := g.since[addr]; open {
				d = max(d, c.log.elapsed()-since)
			}
		})
		return d
	}
}
