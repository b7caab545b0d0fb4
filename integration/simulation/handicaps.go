package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

const (
	// A check may flap after flapChanges changes of its service, since its first success counts too. flapWindow is a
	// minute, and the time that a check and the members take to notice a change.
	flapChanges = 6
	flapWindow  = time.Minute + 4*sec
	// longestBackOff is how long a host stays ineligible after it could not send.
	longestBackOff = time.Minute
	// holdOff is how long a host leaves a lock to others that an operator has had it release: 10 s after the release.
	holdOff = 11 * sec
	// contestedFor is the longest back-off from a contested address. An outage may delay its start.
	contestedFor = longestBackOff + 15*sec
	// strangerMemory is how long the members remember a stranger, also if its record is deleted.
	strangerMemory = 10 * time.Minute
	// deafAfter is the time of the three silent rounds after which a link seems to lead nowhere.
	deafAfter = 2 * sec
	// hearsAgainWithin is how long a host takes to trust a link again that has led nowhere, and to tell the others.
	hearsAgainWithin = 6 * sec
)

// handicaps is what the faults have done to a host that lets its agent stand back for a while. The judge works that out
// itself, so that an agent cannot excuse itself. The cluster's mutex guards it.
type handicaps struct {
	process  *process // that has seen the services
	services map[probing]flapping
	pooled   map[netip.Addr]flapping // the services that ask a pool
	heard    time.Duration           // when a witness could last answer the host
	lonely   time.Duration           // when that was last deafAfter ago, or longer; 0: never
}

// flapping follows the changes of a service.
type flapping struct {
	health  health
	changes []time.Duration // within flapWindow
	flaps   bool
}

// after returns the state after one more look at the service.
func (f flapping) after(now time.Duration, seen health) flapping {
	f.changes = slices.DeleteFunc(f.changes, func(at time.Duration) bool { return now-at > flapWindow })
	if seen != f.health {
		f.health, f.changes = seen, append(f.changes, now)
	}
	f.flaps = len(f.changes) >= flapChanges || (f.flaps && len(f.changes) > 0)
	return f
}

// followHandicaps looks at a host's services and witnesses.
func (h *host) followHandicaps() {
	c, now := h.cluster, h.cluster.log.elapsed()
	answers, frozen := h.consul.Runs()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.locked(func() {
		if h.witnessed() {
			h.handicaps.heard = now
		} else if now-h.handicaps.heard >= deafAfter {
			h.handicaps.lonely = now
		}
	})
	if !h.runs() {
		return
	}
	if h.handicaps.process != h.process {
		h.handicaps.process, h.handicaps.services, h.handicaps.pooled = h.process, map[probing]flapping{}, map[netip.Addr]flapping{}
	}
	for _, a := range allProbings {
		if answers && !frozen || !a.consul { // else the check keeps its result
			h.handicaps.services[a] = h.handicaps.services[a].after(now, h.health(a))
		}
	}
	for _, drawn := range c.base.VIPs {
		if addr := drawn.Addr(); drawn.Service != "" && answers && !frozen {
			h.handicaps.pooled[addr] = h.handicaps.pooled[addr].after(now, h.pooledHealth(addr))
		}
	}
}

// witnessed reports whether the host is sure to get answers from the gateway, or from another member's own address. Call
// it with the network's mutex held.
func (h *host) witnessed() bool {
	n, k := h.cluster.net, h.kernel
	if !k.listening() || k.egress != egressSent || n.segment.loss > 0 || n.segment.policer != nil {
		return false
	}
	return (n.gateway != nil && n.gateway.on && n.segment.exchange(k.mac, n.gateway.mac)) ||
		slices.ContainsFunc(h.cluster.hosts, func(o *host) bool { return o != h && !o.kernel.mute && n.hears(k, o.kernel) })
}

// mayFlap reports whether the host may rank last for an address because of its checks. That excuses no time without a
// service. Call it with the mutex held.
func (h *host) mayFlap(addr netip.Addr) bool {
	return h.handicaps.pooled[addr].flaps || slices.ContainsFunc(h.probings(addr), func(a probing) bool { return h.handicaps.services[a].flaps })
}

// couldNotSend reports whether the host's kernel has lately refused a frame for an address.
func (h *host) couldNotSend(addr netip.Addr) (refused bool) {
	h.cluster.locked(func() { refused = h.cluster.lately(h.kernel.refused[addr], longestBackOff) })
	return refused
}

// holdsOff reports whether an operator has lately had the host release an address, whose lock is still free.
func (h *host) holdsOff(addr netip.Addr) bool {
	return h.cluster.holderOf(addr) == nil && h.askedToRelease(addr, holdOff)
}

// askedToRelease reports whether an operator's request for an address or its group has named the host within some time.
func (h *host) askedToRelease(addr netip.Addr, within time.Duration) bool {
	c := h.cluster
	return slices.ContainsFunc(c.groupOf(addr), func(one netip.Addr) bool {
		return c.lately(c.ledger.requested(c.keys.Release(one.String()), h.name), within+2*c.nuisances.consulDelay())
	})
}

// lackedWitness reports whether the host may count as unfit because its link has seemed to lead nowhere.
func (h *host) lackedWitness() bool {
	within := hearsAgainWithin + h.cluster.capDelay()
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	return h.cluster.lately(h.handicaps.lonely, within)
}

// anyBacksOff reports whether any host may wait before it serves an address again.
func (c *cluster) anyBacksOff(addr netip.Addr) bool {
	return slices.ContainsFunc(c.hosts, func(h *host) bool { return h.couldNotSend(addr) })
}

// allBackOff reports whether the members leave an address alone that another machine has really claimed. The lock's
// record can only shorten that time.
func (c *cluster) allBackOff(addr netip.Addr) bool {
	return c.claimed(addr, contestedFor) && c.ledger.leftAlone(c.lockOf(addr))
}

// recovering reports whether a back-off may still move an address.
func (c *cluster) recovering(addr netip.Addr) bool {
	return slices.ContainsFunc(c.groupOf(addr), func(one netip.Addr) bool { return c.anyBacksOff(one) || c.allBackOff(one) })
}

// contested reports whether another machine has claimed an address, and the members have noticed and may remember it.
func (c *cluster) contested(addr netip.Addr) bool {
	policy := c.vipOf(addr).OnConflict
	tolerated := policy == config.ConflictLog || policy == config.ConflictDefend // the record names it only in the next handover
	recorded := c.ledger.contested(c.lockOf(addr))
	if c.claimed(addr, strangerMemory+contestedFor) {
		return tolerated || recorded
	}
	// The hosts' clocks may differ, so a new process counts from when it first sees the record.
	return recorded && c.claimed(addr, c.log.elapsed()) && c.startedWithin(strangerMemory+contestedFor)
}

// startedWithin reports whether any host has started a process within some time.
func (c *cluster) startedWithin(d time.Duration) bool {
	return slices.ContainsFunc(c.hosts, func(h *host) bool {
		p := h.latest.Load()
		return p != nil && c.lately(p.began, d)
	})
}

// claimed reports whether a machine other than the owner has claimed an address within some time.
func (c *cluster) claimed(addr netip.Addr, within time.Duration) (claimed bool) {
	c.locked(func() { claimed = c.lately(c.net.client.claimed[addr], within) })
	return claimed
}

// lately reports whether a time is at most so long ago. 0 means never.
func (c *cluster) lately(at, within time.Duration) bool {
	return at != 0 && c.log.elapsed()-at <= within
}
