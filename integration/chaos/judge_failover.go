package main

import "time"

// process is what the judge knows of the process on a host.
type process struct {
	pid      int
	outsider time.Duration // when it was last seen without Consul, or not as a member
	informed bool          // it has been a member for some time, so it knows the others
	contact  time.Duration // when its host was last seen without an outage
}

// noteProcesses follows the processes and their hosts' outages.
func (j *judge) noteProcesses(now time.Duration) {
	for name, host := range j.last.hosts {
		p := j.processes[name]
		if host.pid != p.pid {
			p = process{pid: host.pid, outsider: now, contact: p.contact}
		}
		if !host.running() || !host.consul || !host.member {
			p.outsider = now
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
	return j.servableBy(now, i, func(host string) bool { return j.mayStandIn(host, i) })
}

// aloneInOutage reports whether the only faults since all was calm are an outage and then this one.
func (j *judge) aloneInOutage(h *hit) bool {
	return len(j.since) == 2 && j.since[1] == h && j.since[0].alone && kinds[j.since[0].Kind].outage()
}

// cutOff reports whether a host has been without Consul for some time while another one has it. An outage of
// all begins and ends at slightly different times for each.
func (j *judge) cutOff(now time.Duration, host string) bool {
	return j.last.hosts[host].consul || now-max(j.processes[host].contact, j.blackout) > pauseShows+consulLate
}
