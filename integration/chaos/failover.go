package main

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// outageWeight is how much more often a run with -failover has a long outage.
	outageWeight = 4
	// sessionWait is how long the holder of a lock lets a host serve that has no session.
	sessionWait = 15 * time.Second
)

// ownerFaults are the faults after which another host must serve, also in an outage.
var ownerFaults = []Kind{HostDeath, HostDeath, Stop, Interrupt, Crash, Freeze, Carrier, HostStall, ServiceDown}

// failsOver reports whether an address moves without Consul. Under the cap it is only kept.
func (o options) failsOver(i int) bool { return o.failover && keeps(i) && o.maxARPRate == 0 }

// schedule returns the faults of a run.
func (o options) schedule() []Group {
	of := kindsOf(o.world, o.keep)
	if !o.failover {
		return Schedule(of, o.seed, o.faults)
	}
	outages := slices.DeleteFunc(slices.Clone(of), func(k Kind) bool { return !kinds[k].outage() })
	of = slices.Concat(of, slices.Repeat(append(outages, HostDeath), outageWeight-1))
	return o.withFailovers(Schedule(of, o.seed, o.faults))
}

// withFailovers lets an owner fail in most outages, and half of the dead hosts be
// Consul's leader. The number of faults stays.
func (o options) withFailovers(groups []Group) (result []Group) {
	s := &scheduler{kinds: ownerFaults, r: rand.New(rand.NewPCG(o.seed, 2))}
	number := 0
	for _, g := range groups {
		if first := g.Faults[0]; kinds[first.Kind].outage() && s.r.IntN(4) > 0 {
			second := s.fault()
			second.Owner, second.After = true, s.between(0, first.Lasts*2/3)
			g.Faults = []Fault{first, second}
		}
		g.Faults = g.Faults[:min(len(g.Faults), o.faults-number)]
		for i := range g.Faults {
			number++
			f := &g.Faults[i]
			f.Number, f.Leader = number, o.world == lab.ServersOnHosts && f.Kind == HostDeath && f.Other && f.After == 0
		}
		result = append(result, g)
		if number == o.faults {
			break
		}
	}
	return result
}
