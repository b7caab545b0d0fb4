package simulation

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease"
)

// processFaults are the faults of processes and of whole machines.
var processFaults = []kind{
	{name: "terminate", weight: 8, begin: terminate, aims: (*cluster).at, cause: availability.Handover, sparesOwners: true},
	{name: "kill", weight: 6, begin: kill, aims: (*cluster).at, cause: availability.DeadProcess, sparesOwners: true},
	{name: "terminate for long", weight: 2, shortest: 5 * sec, longest: 30 * sec, begin: forLong(terminate), aims: (*cluster).hostOrOwner, cause: availability.Handover, sparesOwners: true},
	{name: "kill for long", weight: 4, shortest: 5 * sec, longest: 30 * sec, begin: forLong(kill), aims: (*cluster).hostOrOwner, cause: availability.DeadProcess, sparesOwners: true},
	{name: "kill after a bind", weight: 3, shortest: 5 * sec, longest: 30 * sec, begin: killAfterBind, aims: (*cluster).ownerAt, cause: availability.Handover},
	{name: "pause", weight: 8, shortest: 100 * ms, longest: 15 * sec, begin: pause, aims: (*cluster).at, cause: availability.DeadProcess, bearable: shorterThanCheck, exits: []int{exitLost}, late: true},
	{name: "suspend", weight: 3, shortest: 100 * ms, longest: 40 * sec, begin: suspend, aims: (*cluster).at, cause: availability.DeadHost, exits: []int{exitLost, exitConflict}, machine: true, late: true},
	{name: "virtual machine paused", weight: 2, shortest: 100 * ms, longest: 40 * sec, begin: hypervisor, aims: (*cluster).at, cause: availability.DeadHost, exits: []int{exitLost, exitConflict}, machine: true, late: true},
	{name: "stall", weight: 2, shortest: 20 * ms, longest: 10 * sec, begin: stall, aims: (*cluster).at, cause: availability.DeadHost, exits: []int{exitLost, exitConflict}, machine: true, late: true},
	{name: "crash", weight: 10, shortest: 2 * sec, longest: 40 * sec, begin: crash, aims: (*cluster).hostOrOwner, cause: availability.DeadHost, sparesOwners: true, machine: true},
}

// at returns the fault's host.
func (c *cluster) at(f fault) *host { return c.allHosts()[f.host] }

// ownerAt returns the owner of the fault's address, or nil.
func (c *cluster) ownerAt(f fault) *host { return c.ownerOf(c.addrs[f.addr]) }

func terminate(c *cluster, f fault) func() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at(f).terminate()
	return nil
}

func kill(c *cluster, f fault) func() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at(f).kill()
	return nil
}

// forLong ends a process, in half of all cases an owner's, which the scheduler does not start again until the fault ends.
func forLong(end func(*cluster, fault) func()) func(*cluster, fault) func() {
	return func(c *cluster, f fault) func() {
		f.host = c.indexOf(c.hostOrOwner(f))
		c.mu.Lock()
		c.at(f).wanted = false
		c.mu.Unlock()
		end(c, f)
		return func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.at(f).ensure()
		}
	}
}

// killAfterBind stops an owner, and kills its successor while that gives its addresses longer lifetimes.
func killAfterBind(c *cluster, f fault) func() {
	old := c.ownerAt(f)
	if old == nil {
		return nil
	}
	f.host = c.indexOf(old)
	terminate(c, f)
	var next *host
	if !eventually(f.lasts, func() bool { next = c.ownerAt(f); return next != nil && next != old }) {
		return nil
	}
	time.Sleep(time.Duration(f.rand().Int64N(int64(availability.AfterBind))))
	c.judge.then(f, availability.DeadProcess, next)
	f.host, f.draw = c.indexOf(next), 1 // an odd draw makes forLong take this host
	return forLong(kill)(c, f)
}

// justBound reports whether a host that has an address has just bound this or another one.
func (c *cluster) justBound(addr netip.Addr) (found bool) {
	c.locked(func() {
		found = slices.ContainsFunc(c.net.kernels, func(k *kernel) bool {
			return k.addresses[addr] != nil && c.log.elapsed()-k.bound < availability.AfterBind
		})
	})
	return found
}

func pause(c *cluster, f fault) func() {
	excuseRemoved := c.removedInPause(c.at(f).kernel)
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.at(f).process
	if p == nil {
		return nil
	}
	p.hindered = true
	p.gate.pause()
	return func() {
		excuseRemoved()
		p.gate.resume()
	}
}

// removedInPause returns the function to call at the end of a pause that begins now. If the pause is too
// short to notice, and another program removes an address meanwhile, the next refresh adds it. That may
// come before the news that the lock is gone too: the kernel has no request that only extends.
func (c *cluster) removedInPause(k *kernel) (ends func()) {
	began := c.log.elapsed()
	var had map[netip.Addr]*address
	c.locked(func() { had = maps.Clone(k.addresses) })
	return func() {
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		now := c.log.elapsed()
		for addr, a := range had {
			if now-began <= lease.LongestGap && k.addresses[addr] == nil && now < a.until {
				c.net.grant(removedInShortPause, grant{host: k.name, addr: addr, after: undoTime})()
			}
		}
	}
}

// afterStandstill is how long two hosts may answer after a machine stood still: up to
// 1 s until the next refresh reads the clock, and 5 s until Consul tells a machine that
// does not know that time has passed. If Consul does not answer either, the lifetime
// ends.
const afterStandstill = 7 * time.Second

func standStill(c *cluster, f fault, lifetimes, bootTime bool) func() {
	h := c.at(f)
	c.mu.Lock()
	if h.powerless {
		c.mu.Unlock()
		return nil
	}
	if h.process != nil {
		h.process.hindered = true
	}
	c.mu.Unlock()
	c.net.mu.Lock()
	end := c.net.grant(stoodStill, grant{host: h.name, after: afterStandstill})
	c.net.mu.Unlock()
	wake := h.standStill(lifetimes, bootTime)
	return func() {
		wake()
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		end()
	}
}

func suspend(c *cluster, f fault) func() { return standStill(c, f, true, true) }

func hypervisor(c *cluster, f fault) func() {
	return standStill(c, f, true, false)
}

func stall(c *cluster, f fault) func() { return standStill(c, f, false, true) }

func crash(c *cluster, f fault) func() { return c.powerOff(c.hostOrOwner(f)) }

// hostOrOwner returns the fault's host, or in half of all cases the owner of its address.
func (c *cluster) hostOrOwner(f fault) *host {
	if owner := c.ownerOf(c.addrs[f.addr]); owner != nil && f.draw%2 == 0 {
		return owner
	}
	return c.at(f)
}

// powerOff takes the power from a host that runs, and returns what gives it back.
func (c *cluster) powerOff(h *host) (boot func()) {
	c.mu.Lock()
	if h.powerless || h.standing {
		c.mu.Unlock()
		return func() {}
	}
	h.powerless = true
	h.kill()
	c.mu.Unlock()
	c.locked(h.kernel.crash)
	h.consul.Crash()
	return func() {
		c.locked(h.kernel.boot)
		h.consul.Start()
		c.mu.Lock()
		defer c.mu.Unlock()
		h.powerless, h.booted = false, c.log.elapsed()
		h.ensure()
	}
}
