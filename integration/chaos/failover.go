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

// schedule returns the faults of a run.
func (o options) schedule() []Group {
	of := append(kindsOf(o.world, o.keep), restarts...)
	if !o.failover {
		return numbered(o.withRestarts(Schedule(of, o.seed, o.faults)), o.faults)
	}
	outages := slices.DeleteFunc(slices.Clone(of), func(k Kind) bool { return !kinds[k].outage() })
	of = slices.Concat(of, slices.Repeat(append(outages, HostDeath), outageWeight-1))
	return numbered(o.withRestarts(o.withFailovers(Schedule(of, o.seed, o.faults))), o.faults)
}

// withFailovers lets an owner fail in most outages, and half of the dead hosts be Consul's leader.
func (o options) withFailovers(groups []Group) []Group {
	s := &scheduler{kinds: ownerFaults, r: rand.New(rand.NewPCG(o.seed, 2))}
	for i := range groups {
		g := &groups[i]
		if first := g.Faults[0]; kinds[first.Kind].outage() && s.r.IntN(4) > 0 {
			second := s.fault()
			second.Owner, second.After = true, s.between(0, first.Lasts*2/3)
			g.Faults = []Fault{first, second}
		}
		for j := range g.Faults {
			f := &g.Faults[j]
			f.Leader = o.world == lab.ServersOnHosts && f.Kind == HostDeath && f.Other && f.After == 0
		}
	}
	return groups
}

// numbered returns the first n faults of some groups, with their numbers.
func numbered(groups []Group, n int) (result []Group) {
	number := 0
	for _, g := range groups {
		if number == n {
			break
		}
		g.Faults = g.Faults[:min(len(g.Faults), n-number)]
		for i := range g.Faults {
			number++
			g.Faults[i].Number = number
		}
		result = append(result, g)
	}
	return result
}
