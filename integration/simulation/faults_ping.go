package simulation

import (
	"maps"
	"time"

	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// pingFaults treat pings and ARP differently.
var pingFaults = []kind{
	{name: "pings filtered", weight: 5, shortest: 500 * ms, longest: 40 * sec, begin: pingsFiltered, cause: availability.Harmless, bearable: forEver},
	{name: "pings filtered in a proof", weight: 4, shortest: 2 * sec, longest: 20 * sec, begin: pingsFilteredInProof, cause: availability.DeadProcess},
	{name: "ARP policed", weight: 4, shortest: 500 * ms, longest: 10 * sec, begin: arpPoliced, cause: availability.DeadLink, blocks: true, exits: []int{exitConflict}},
	{name: "ARP dropped in a proof", weight: 4, shortest: 2 * sec, longest: 10 * sec, begin: arpDroppedInProof, aims: (*cluster).ownerAt, cause: availability.DeadProcess, blocks: true, exits: []int{exitConflict}},
}

// filterPings gives stations a firewall. A host whose ARP is dropped gets none: nobody could tell it from a dead one.
func (c *cluster) filterPings(f fault, stations ...mac) (undo func()) {
	draw := f.rand()
	var before map[mac]*firewall
	c.locked(func() {
		before = maps.Clone(c.net.firewalls)
		for _, station := range stations {
			if !c.net.segment.arpless[station] {
				c.net.setFirewall(station, c.net.drawFirewall(draw))
			}
		}
	})
	return func() {
		c.locked(func() {
			for _, station := range stations {
				if !c.net.segment.arpless[station] {
					c.net.setFirewall(station, before[station])
				}
			}
		})
	}
}

// pingsFiltered has one host drop or limit pings, or all stations.
func pingsFiltered(c *cluster, f fault) func() {
	stations := []mac{c.at(f).kernel.mac}
	if f.draw%2 == 0 {
		c.locked(func() {
			for _, s := range c.net.segment.stations {
				stations = append(stations, s.address())
			}
		})
	}
	return c.filterPings(f, stations...)
}

// pingsFilteredInProof has a killed owner begin to drop or limit pings while its successor waits.
func pingsFilteredInProof(c *cluster, f fault) func() {
	owner, _, ok := killedUntilProof(c, f)
	if !ok {
		return nil
	}
	time.Sleep(pick(f.rand(), 0, 20*ms, 300*ms))
	return c.filterPings(f, owner.kernel.mac)
}

// arpPoliced has the switch pass few ARP requests or none, and all pings. A host may drop those at the same time.
func arpPoliced(c *cluster, f fault) func() {
	limit := pick(f.rand(), 0, 0, 15, 50)
	end, unfilter := func() {}, func() {}
	c.locked(func() {
		if !c.net.hasGateway() {
			end = c.excuseHost(stallWithoutWitness, "")
		}
		c.net.segment.policer = rate.NewLimiter(rate.Limit(limit), limit)
	})
	if f.draw%2 == 0 {
		unfilter = c.filterPings(f, c.at(f).kernel.mac)
	}
	return func() {
		unfilter()
		c.locked(func() {
			c.net.segment.policer = nil
			end()
		})
	}
}

// arpDroppedInProof has the switch drop the ARP answers of a killed owner, which still answers pings.
func arpDroppedInProof(c *cluster, f fault) func() {
	owner, _, ok := killedUntilProof(c, f)
	if !ok {
		return nil
	}
	station := owner.kernel.mac
	c.locked(func() { c.net.segment.arpless[station] = c.net.firewalls[station] == nil })
	return func() { c.locked(func() { delete(c.net.segment.arpless, station) }) }
}
