package simulation

import (
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// stallFaults cut hosts off from the segment and from Consul at once. Consul returns later than the wire, because TCP has
// backed off. A fault that comes alone checks the times of docs/reference/failures.md#a-switch-stalls.
var stallFaults = []kind{
	{name: "stall of the switch and Consul", weight: 4, begin: everythingStalls, cause: availability.NoConsul, late: true, exits: []int{exitLost, exitConflict}},
	{name: "stall of an owner and Consul", weight: 4, lengths: []time.Duration{4 * sec, 6 * sec, 12 * sec}, begin: ownerStalls, aims: (*cluster).at, cause: availability.DeadLink, late: true, exits: []int{exitLost, exitConflict}},
}

const (
	// reconnects is the longest time for which a simulated Consul agent stays cut off after it is healed.
	reconnects = 1300 * ms
	// yieldsWithin is how long a replaced owner may answer after its return, and yieldsAskedWithin is the same if the switch
	// drops broadcast probes.
	yieldsWithin      = 100 * ms
	yieldsAskedWithin = 1200 * ms
)

// stallSwitch stalls the switch and Consul for a time. All sessions survive. Consul stays away until reconnect is called.
func (c *cluster) stallSwitch(lasts time.Duration) (reconnect func()) {
	for _, h := range c.hosts {
		h.consul.Cut(false)
	}
	defer switchStalls(c, fault{})()
	time.Sleep(lasts)
	return func() {
		for _, h := range c.hosts {
			h.consul.Heal()
		}
	}
}

// everythingStalls ends just before the earliest hold deadline. No address may leave its kernel.
func everythingStalls(c *cluster, f fault) func() {
	var ownerships []ownership
	for _, v := range c.base.VIPs {
		if t, ok := c.ownershipOf(v); ok && v.PreemptDelay == 0 {
			ownerships = append(ownerships, t)
		}
	}
	away := c.settings(c.addrs[0], availability.NoConsul).WithoutConsul() - reconnects
	stall := away * time.Duration(5+f.rand().IntN(6)) / 10
	reconnect := c.stallSwitch(stall)
	time.Sleep(away - stall)
	reconnect()
	if !c.alone.Load() || c.nuisances.has(refusals) { // a refused renewal brings the deadline forward
		return nil
	}
	time.Sleep(recovers)
	for _, t := range ownerships {
		if !t.lasts() {
			c.violate("%s has left %s because the switch has stalled for %s", t.vip.Addr(), t.host.name, stall)
		}
	}
	return nil
}

// ownerStalls lets a host return to the segment without Consul. It must leave its addresses to their new owners.
func ownerStalls(c *cluster, f fault) func() {
	h := c.at(f)
	defer cutOff(h)()
	back := hostStalls(c, fault{host: f.host})
	time.Sleep(f.lasts)
	successors := map[netip.Addr]ownership{}
	for _, v := range c.base.VIPs {
		if t, ok := c.ownershipOf(v); ok && v.PreemptDelay == 0 && v.Group == "" && c.base.MaxARPRate == 0 {
			successors[v.Addr()] = t
		}
	}
	c.judge.then(f, availability.NoConsul, h)
	back()
	limit := yieldsWithin
	if c.net.segment.suppression != floods || c.net.segment.noise > 0 {
		limit = yieldsAskedWithin
	}
	limit += c.net.slowness().Hearing(1)
	time.Sleep(limit)
	for addr, t := range successors {
		if c.alone.Load() && (c.ownerOf(addr) != t.host || !t.lasts()) {
			c.violate("%s has not stayed with %s alone, %s after the return of %s", addr, t.host.name, limit, h.name)
		}
	}
	return nil
}
