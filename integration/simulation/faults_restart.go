package simulation

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/agent"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// restartFaults replace a process by one that may adopt its addresses. At worst it cannot, as after a kill.
var restartFaults = []kind{
	{name: "restart", weight: 8, begin: atOwner(restart), aims: (*cluster).hostOrOwner, cause: availability.DeadProcess, bearable: forEver},
	{name: "killed and started at once", weight: 6, begin: atOwner(killAndStart), aims: (*cluster).hostOrOwner, cause: availability.DeadProcess, sparesOwners: true},
	{name: "restart that comes late", weight: 2, shortest: sec, longest: 15 * sec, begin: forLong(restart), aims: (*cluster).hostOrOwner, cause: availability.DeadProcess, sparesOwners: true},
	{name: "restart in a handover", weight: 4, begin: restartInHandover, cause: availability.Handover},
	{name: "crash loop", weight: 1, begin: atOwner(crashLoop), aims: (*cluster).hostOrOwner, cause: availability.DeadProcess},
	{name: "restart with its service", weight: 3, shortest: 100 * ms, longest: 700 * ms, begin: atOwner(restartWithService), aims: (*cluster).hostOrOwner, cause: availability.DeadProcess, bearable: forEver},
	{name: "restart that its service does not survive", weight: 2, shortest: 2 * sec, longest: 10 * sec, begin: atOwner(restartWithService), cause: availability.DeadProcess},
	{name: "restart with an invalid file", weight: 2, shortest: sec, longest: 15 * sec, begin: forLong(restartInvalid), aims: (*cluster).hostOrOwner, cause: availability.Handover},
	{name: "restart with another configuration", weight: 5, shortest: sec, longest: 10 * sec, begin: atOwner(restartReconfigured), cause: availability.DeadProcess},
}

// atOwner aims a fault at the owner of its address in half of all cases.
func atOwner(begin func(*cluster, fault) func()) func(*cluster, fault) func() {
	return func(c *cluster, f fault) func() {
		f.host = c.indexOf(c.hostOrOwner(f))
		return begin(c, f)
	}
}

// restart is "systemctl restart", in which the process reads the files of the next one.
func restart(c *cluster, f fault) func() {
	return c.interrupt(f, func(p *process) agent.Restart {
		p.foresaw = p.host.config
		return agent.Restart{Config: p.host.withPools(p.foresaw)}
	})
}

// updateJob is a restart by Nomad, in which it cannot.
func updateJob(c *cluster, f fault) func() {
	return c.interrupt(f, func(*process) agent.Restart { return agent.Restart{} })
}

// restartInvalid is a restart with files that the next process will refuse.
func restartInvalid(c *cluster, f fault) func() {
	return c.interrupt(f, func(*process) agent.Restart {
		return agent.Restart{Obstacle: errors.New("simulated: a brace is missing")}
	})
}

// interrupt tells a process of a planned restart. It calls next with the mutex held.
func (c *cluster) interrupt(f fault, next func(*process) agent.Restart) func() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.at(f).process; p != nil && p.stopped == 0 {
		c.log.add(p.name, "SIGINT")
		p.restarts, p.stopped, p.nextAfter = true, c.log.elapsed(), pick(f.rand(), 10*ms, 50*ms, 200*ms)
		p.restart <- next(p)
	}
	return nil
}

// restartWithService restarts a service together with the process.
func restartWithService(c *cluster, f fault) func() {
	c.judge.then(f, availability.FailedCheck, c.at(f))
	revive := c.at(f).killService(store.Name)
	restart(c, f)
	return revive
}

// exit ends the process for a restart.
func (p *process) exit() {
	if p.gate.pass() != nil {
		return
	}
	p.host.cluster.mu.Lock()
	defer p.host.cluster.mu.Unlock()
	p.host.cluster.log.add(p.name, "exits for a restart")
	p.hurried = p.host.cluster.log.elapsed()-p.stopped >= sec+2*p.host.cluster.hookTimeout()
	p.stop(errKilled)
	p.gate.kill()
}

// killAndStart is a crash under a supervisor that hardly waits.
func killAndStart(c *cluster, f fault) func() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.at(f).process; p != nil {
		p.nextAfter = pick(f.rand(), ms, 100*ms, sec)
	}
	c.at(f).kill()
	return nil
}

// restartInHandover asks the owner of an address to release it, and replaces its process or the successor's, just before or
// just after the lock has changed.
func restartInHandover(c *cluster, f fault) func() {
	addr, draw := c.addrs[f.addr], f.rand()
	owner, key := c.ownerOf(addr), c.keys.Lock(addr.String())
	if owner == nil {
		return nil
	}
	moved := c.ledger.changes.watch(func(change simconsul.Change) bool { return change.Key == key })
	defer moved.stop()
	defer c.written(c.keys.Release(addr.String()), owner.name)()
	moved.await(pick(draw, 0, 2*ms, sec, sec))
	time.Sleep(pick(draw, 0, 0, ms, 5*ms, 60*ms))
	if successor := c.named(c.ledger.lock(key).Record.Node); successor != nil && draw.IntN(2) == 0 && slices.Contains(c.hosts, successor) {
		owner = successor
	}
	f.host = c.indexOf(owner)
	c.judge.then(f, availability.DeadProcess, owner)
	return pick(draw, restart, killAndStart)(c, f)
}

// crashLoop kills a host's process every two seconds, until it has lost its session.
func crashLoop(c *cluster, f fault) func() {
	const limit = 30 * sec
	h := c.at(f)
	session := func() string { return c.ledger.lock(c.keys.Member(h.name)).Session }
	first := session()
	for began := time.Now(); first != "" && session() == first; time.Sleep(2 * sec) {
		if time.Since(began) > limit {
			if c.alone.Load() {
				c.violate("%s keeps crashing, and has kept its session for %s", h.name, limit)
			}
			break
		}
		c.judge.then(f, availability.DeadProcess, h)
		killAndStart(c, f)
	}
	return nil
}

// restartReconfigured changes an address, a check or the hooks without a reload.
func restartReconfigured(c *cluster, f fault) func() {
	draw := rand.New(rand.NewPCG(f.draw, 10))
	c.at(f).withholdReloads()
	c.judge.then(f, availability.FailedCheck, c.at(f))
	replace := pick(draw, restart, restart, updateJob)
	undo := pick(draw, reconfigureAddress, reconfigureAddress, reconfigureAddress, reconfigureChecks, reconfigureHooks)(c, f)
	replace(c, f)
	return undo
}

// withholdReloads keeps all changes of the configuration from the host's present process.
func (h *host) withholdReloads() {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.process != nil {
		h.process.noReload = true
	}
}
