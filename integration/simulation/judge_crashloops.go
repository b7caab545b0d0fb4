package simulation

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// A service is in a crash loop once it has died, or begun to warn, loopCrashes times within loopWindow.
	loopCrashes = 4
	loopWindow  = 55 * sec
	// fallTime and riseTime are how long a service must stay dead or alive for every check to notice.
	fallTime = 2 * sec
	riseTime = 3 * sec
	// steadyAfter is how long after a change of its service an owner has no reason left to hand over.
	steadyAfter = 10 * sec
	// mostReturns is how often an address may move back to a crash loop: a transfer may have been decided before it began.
	mostReturns = 1
)

// crashLoops counts how often an address leaves a steady service for one in a crash loop. Each such move costs the clients
// another outage, although each outage keeps its bound. The judge's mutex guards it.
type crashLoops map[*host]*serviceRecord

// serviceRecord is what the checks of one process, with one configuration, have been sure to see.
type serviceRecord struct {
	process  *process
	reloaded time.Duration
	lives    map[probing]serviceLife
	returns  map[netip.Addr]int // in the present crash loop
}

// serviceLife follows the crashes of a service.
type serviceLife struct {
	dead    bool
	since   time.Duration
	crashes []time.Duration // within loopWindow
}

// after returns the state after one more look at the service.
func (l serviceLife) after(now time.Duration, dead bool) serviceLife {
	l.crashes = slices.DeleteFunc(l.crashes, func(at time.Duration) bool { return now-at > loopWindow })
	switch {
	case dead == l.dead:
		return l
	case l.dead && now-l.since < fallTime, !l.dead && now-l.since < riseTime:
		l.crashes = nil
	case dead:
		l.crashes = append(l.crashes, now)
	}
	l.dead, l.since = dead, now
	return l
}

func (l serviceLife) loops() bool { return len(l.crashes) >= loopCrashes }

// follow looks at a host's services.
func (all crashLoops) follow(h *host) {
	c, now := h.cluster, h.cluster.log.elapsed()
	answers, frozen := h.consul.Runs()
	c.mu.Lock()
	defer c.mu.Unlock()
	r := all[h]
	if r == nil || r.process != h.process || r.reloaded != h.reloaded || !h.runs() || !answers || frozen || h.reloading > 0 {
		r = &serviceRecord{h.process, h.reloaded, map[probing]serviceLife{}, map[netip.Addr]int{}}
		for _, a := range allProbings {
			r.lives[a] = serviceLife{since: now}
		}
		all[h] = r
	}
	loops := false
	for a, life := range r.lives {
		r.lives[a] = life.after(now, h.health(a) != health{})
		loops = loops || r.lives[a].loops()
	}
	if !loops {
		clear(r.returns)
	}
}

// loops reports whether a service behind an address of a host is in a crash loop. Call it with the cluster's mutex held.
func (all crashLoops) loops(h *host, addr netip.Addr) bool {
	return all[h] != nil && slices.ContainsFunc(h.probings(addr), func(a probing) bool { return all[h].lives[a].loops() })
}

// countReturn notes a transfer that no fault and no operator has asked for. If it leads from a steady service to a crash
// loop, it returns how many have done so, and otherwise 0.
func (all crashLoops) countReturn(addr netip.Addr, from, to *host) int {
	c := from.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if all[from] == nil || all[to] == nil {
		return 0
	}
	for _, life := range all[from].lives {
		if life.dead || c.log.elapsed()-life.since < steadyAfter {
			return 0
		}
	}
	if !all.loops(to, addr) {
		return 0
	}
	all[to].returns[addr]++
	return all[to].returns[addr]
}
