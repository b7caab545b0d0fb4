package main

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// process is what the judge knows of the process on a host.
type process struct {
	pid      int
	outsider time.Duration       // when it was last seen without Consul, or not as a member
	informed bool                // it has been a member for some time, so it knows the others
	contact  time.Duration       // when its host was last seen without an outage
	outage   availability.Outage // of its host
}

// noteProcesses follows the processes and their hosts' outages. The machine has stalled for some time since the last call.
func (j *judge) noteProcesses(now, stalled time.Duration) {
	for name, host := range j.last.hosts {
		p := j.processes[name]
		if host.pid != p.pid {
			p = process{pid: host.pid, outsider: now, contact: p.contact, outage: p.outage}
		}
		if !host.running() || !host.consul || !host.member {
			p.outsider = now
		}
		p.outage.Lengthen(stalled)
		if !host.consul {
			p.outage.Note(now)
		}
		if !host.outage {
			p.contact = now
		}
		p.informed = p.informed || now-p.outsider >= calmTime
		j.processes[name] = p
	}
}

// mayStandIn reports whether a host may take an address without Consul: it knows the members, and has a witness.
func (j *judge) mayStandIn(host string, i int) bool {
	if !j.failsOver(i) || !j.processes[host].informed {
		return false
	}
	for other := range j.last.hosts {
		if other != host && !j.disabled(other) {
			return true
		}
	}
	return !j.has(deadGateway)
}

// needsNoConsul reports whether an address can be served by a host that stands in.
func (j *judge) needsNoConsul(now time.Duration, i int) bool {
	return now >= j.addrs[i].contested && j.servableBy(i, func(host string) bool { return j.mayStandIn(host, i) })
}

// aloneInOutage reports whether the only faults since all was calm are an outage and then another one.
func (j *judge) aloneInOutage() bool {
	return len(j.since) == 2 && j.since[0].alone && kinds[j.since[0].Kind].outage() && j.since[1].Kind != FrameLoss
}

// givesWay reports whether the owner of an address has lacked Consul for so long that a holder of the lock may take the
// address over. It reports that once for each owner.
func (j *judge) givesWay(now time.Duration, i int) bool {
	a := &j.addrs[i]
	if !j.failsOver(i) || a.gaveWay || !j.processes[a.owner].outage.GivesWay(now) || !j.last.anyConsul() {
		return false
	}
	a.gaveWay = true
	return true
}
