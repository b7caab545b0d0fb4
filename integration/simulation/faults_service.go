package simulation

import (
	"cmp"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// serviceFaults are what becomes of the services behind the addresses.
var serviceFaults = []kind{
	{name: "service dies", weight: 8, shortest: 100 * ms, longest: 10 * sec, begin: serviceDies, cause: availability.FailedCheck, followed: true},
	{name: "service hiccups", weight: 3, shortest: 100 * ms, longest: 700 * ms, begin: serviceHiccups, aims: (*cluster).at, cause: availability.FailedCheck, bearable: forEver},
	{name: "service leaves", weight: 5, shortest: 100 * ms, longest: 15 * sec, begin: serviceLeaves, cause: availability.FailedCheck, followed: true},
	{name: "services hidden", weight: 1, shortest: sec, longest: 15 * sec, begin: servicesHidden, cause: availability.Harmless, bearable: forEver},
	{name: "consul reload", weight: 3, shortest: 5 * ms, longest: 200 * ms, begin: consulReload, cause: availability.Harmless, bearable: forEver},
	{name: "services flap", weight: 1, begin: servicesFlap, cause: availability.FailedCheck, followed: true},
}

// killService makes a service of a host not fit. The function that it returns revives it.
func (h *host) killService(name string) (revive func()) {
	set := func(reason string) {
		h.cluster.mu.Lock()
		defer h.cluster.mu.Unlock()
		h.dead[name] = reason
		h.served = h.cluster.log.elapsed()
		h.cluster.log.add(h.name, "service %s: %q", name, reason)
	}
	set("the service is dead")
	return func() { set("") }
}

// serviceDies makes a service of a host, or of all hosts, not fit.
func serviceDies(c *cluster, f fault) func() {
	name := pick(f.rand(), web.Service, store.Name)
	var revive []func()
	for _, h := range c.hosts {
		if h != c.at(f) && f.draw%3 == 0 { // each host notices it at its own time
			c.judge.again(f, h)
		}
		if h == c.at(f) || f.draw%3 == 0 {
			revive = append(revive, h.killService(name))
		}
	}
	return func() {
		for _, f := range revive {
			f()
		}
	}
}

// serviceHiccups makes a service not fit for less time than its check bears.
func serviceHiccups(c *cluster, f fault) func() { return c.at(f).killService(store.Name) }

// servicesFlap makes checks flap in one of three ways.
func servicesFlap(c *cluster, f fault) func() {
	return pick(f.rand(), servicesTakeTurns, restartsAndCrash, ownerCrashLoops)(c, f)
}

// servicesTakeTurns has one host after the other be the only one whose service is fit. Their addresses follow each
// change, by one move.
func servicesTakeTurns(c *cluster, f fault) func() {
	const turns = 8
	before := c.moves()
	for i := range turns * len(c.hosts) {
		c.judge.then(f, availability.FailedCheck, nil)
		var revive []func()
		for j, h := range c.hosts {
			if j != i%len(c.hosts) {
				revive = append(revive, h.killService(web.Service))
			}
		}
		time.Sleep(1500 * ms)
		for _, f := range revive {
			f()
		}
	}
	moves := c.moves()
	for _, addr := range c.addrs {
		if n := moves[addr] - before[addr]; n > (turns+1)*len(c.hosts) && c.theme == followedFaults {
			c.violate("%s moved %d times because services flap", addr, n)
		}
	}
	return nil
}

// restartsAndCrash restarts a service on all hosts until its checks flap, and then lets it die on an owner.
func restartsAndCrash(c *cluster, f fault) func() {
	c.crashLoop(f, loopCrashes, c.hosts...)
	owner := c.ownerOf(c.addrs[f.addr])
	if owner == nil {
		return nil
	}
	return c.failOwner(f, owner, failure{availability.FailedCheck, webDies})
}

// ownerCrashLoops lets the service of an owner, which may be the preferred host, die again and again.
func ownerCrashLoops(c *cluster, f fault) func() {
	c.crashLoop(f, loopCrashes+mostReturns+1, cmp.Or(c.ownerOf(c.addrs[f.addr]), c.at(f)))
	return nil
}

func webDies(c *cluster, f fault) func() { return c.at(f).killService(web.Service) }

// crashLoop lets a service of some hosts die several times.
func (c *cluster) crashLoop(f fault, times int, hosts ...*host) {
	c.ailAgain(f, times, func(h *host) func() { return h.killService(web.Service) }, hosts...)
}

// ailAgain lets a service of some hosts ail several times. In between it works for long enough that preempt acts.
func (c *cluster) ailAgain(f fault, times int, ail func(*host) (cure func()), hosts ...*host) {
	works := 6 * sec
	for _, v := range c.base.VIPs {
		works = max(works, v.PreemptDelay+riseTime+sec)
	}
	for range times {
		cure := eachOf(hosts, func(h *host) func() {
			c.judge.then(f, availability.FailedCheck, h)
			return ail(h)
		})
		time.Sleep(2500 * ms)
		cure()
		time.Sleep(works)
	}
}
