package simulation

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// savedKinds start processes without Consul. They are outages like those of "keep".
var savedKinds = []kind{
	{name: "long outage and restarts", weight: 3, begin: outageAndRestarts, cause: availability.NoConsul},
	{name: "long outage and spoiled files", weight: 2, begin: outageAndSpoiledFiles, cause: availability.NoConsul},
	{name: "long outage that spreads", weight: 1, begin: outageThatSpreads, cause: availability.NoConsul, machine: true},
	{name: "long outage after a power cut", weight: 2, begin: powerCut, cause: availability.NoConsul, machine: true},
}

// servesAfterBoot is how long after its start a process without Consul may take to serve a silent address.
const servesAfterBoot = 5 * time.Second

// restartAll replaces each process in turn, as planned or by a crash.
func (c *cluster) restartAll(f fault, draw *rand.Rand) {
	for _, f.host = range draw.Perm(len(c.hosts)) {
		c.judge.then(f, availability.DeadProcess, c.at(f))
		pick(draw, restart, restart, killAndStart)(c, f)
		time.Sleep(pick(draw, 0, 300*ms, 3*sec))
	}
	time.Sleep(5 * sec)
}

// outlivesRestart is the least dead_man that leaves an address some lifetime in a new process. A lifetime is up to a second old,
// the kernel tells whole seconds, and a killed process may take two to be replaced.
const outlivesRestart = 5 * time.Second

// keptOwnerships returns the bindings that a new process must keep without Consul.
func (c *cluster) keptOwnerships() (ownerships []ownership) {
	for _, v := range c.base.VIPs {
		if t, ok := c.ownershipOf(v); ok && v.OnOutage.Keeps() && v.DeadMan >= outlivesRestart && t.host.fitFor(v.Addr()) && t.host.hasCurrentFile() {
			ownerships = append(ownerships, t)
		}
	}
	return ownerships
}

func (h *host) hasCurrentFile() bool {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	return h.drive.current
}

// outageAndRestarts restarts every agent in an outage of any age, which must move nothing. Then an owner may lose its power.
func outageAndRestarts(c *cluster, f fault) func() {
	draw := f.rand()
	endOutage := c.openOutage(draw)
	time.Sleep(pick(draw, sec, 5*sec, c.keepsAfter()))
	ownerships := c.keptOwnerships()
	c.restartAll(f, draw)
	time.Sleep(c.keepsAfter())
	for _, t := range ownerships {
		c.expect(t.lasts(), "%s has left %s at a restart in an outage", t.vip.Addr(), t.host.name)
	}
	if owner := c.ownerOf(c.addrs[f.addr]); owner != nil && draw.IntN(2) == 0 {
		defer c.failOwner(f, owner, failure{availability.DeadHost, crash})()
	}
	c.judge.then(f, availability.Return, nil)
	endOutage()
	return nil
}

// outageAndSpoiledFiles restarts every agent in an outage, with files that are old, missing, damaged or another host's.
func outageAndSpoiledFiles(c *cluster, f fault) func() {
	draw := f.rand()
	endOutage := c.openOutage(draw)
	time.Sleep(pick(draw, 0, 5*sec, c.keepsAfter()))
	for _, h := range c.hosts {
		defer c.spoil(h, draw)()
	}
	c.restartAll(f, draw)
	time.Sleep(pick(draw, 0, servesAfterBoot+5*sec))
	c.judge.then(f, availability.Return, nil)
	endOutage()
	return nil
}

// spoil does something to a host's file, or nothing. The process cannot write it again until the fault ends.
func (c *cluster) spoil(h *host, draw *rand.Rand) (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := &h.drive
	switch draw.IntN(6) {
	case 0:
		d.file = nil
	case 1:
		d.file = d.file[:len(d.file)/2]
	case 2:
		d.file = d.first
	case 3:
		d.file = c.hosts[(c.indexOf(h)+1)%len(c.hosts)].drive.file
	case 4:
		d.full++
		d.current = false
		return func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			d.full--
		}
	default:
		return func() {}
	}
	d.current = false
	return func() {}
}

// outageThatSpreads stops Consul gracefully on one host after the other, so that processes lose their sessions and exit.
// Then an owner loses its power.
func outageThatSpreads(c *cluster, f fault) func() {
	draw := f.rand()
	for _, i := range draw.Perm(len(c.hosts)) {
		h := c.hosts[i]
		c.judge.then(f, availability.LockLost, h)
		if pair := c.consul.Get(c.keys.Member(h.name)); pair != nil && pair.Session != "" {
			_ = c.consul.DestroySession(pair.Session) // another fault may have stopped the servers
		}
		time.Sleep(pick(draw, 5*ms, 100*ms))
		h.consul.Leave()
		defer h.startConsulAgent()
		time.Sleep(pick(draw, 300*ms, 5*sec))
	}
	time.Sleep(servesAfterBoot + 5*sec)
	defer c.judge.then(f, availability.Return, nil)
	if owner := c.ownerOf(c.addrs[f.addr]); owner != nil {
		defer c.failOwner(f, owner, failure{availability.DeadHost, crash})()
	}
	return nil
}

// powerCut takes the power from the whole site. Some hosts return before Consul does.
func powerCut(c *cluster, f fault) func() {
	draw := f.rand()
	var boots []func()
	c.consul.StopServers(time.Hour)
	for _, h := range c.hosts {
		c.judge.then(f, availability.DeadHost, h)
		boots = append(boots, c.powerOff(h))
	}
	time.Sleep(pick(draw, 2*sec, 20*sec))
	order, early := draw.Perm(len(boots)), 1+draw.IntN(len(boots))
	for _, i := range order[:early] {
		boots[i]()
		time.Sleep(pick(draw, 0, 0, 100*ms, 3*sec))
	}
	within := servesAfterBoot
	for _, addr := range c.addrs {
		within = max(within, servesAfterBoot+c.settings(addr, availability.Return).LongerPause())
	}
	time.Sleep(within)
	for _, addr := range c.addrs {
		owed := slices.ContainsFunc(c.hosts, func(h *host) bool { return c.canServe(h, addr) })
		c.expect(!owed || c.ownerOf(addr) != nil, "nobody serves %s %s after a power cut", addr, within)
	}
	c.judge.then(f, availability.Return, nil)
	c.consul.StopServers(sec)
	time.Sleep(pick(draw, 0, 5*sec))
	for _, i := range order[early:] {
		boots[i]()
	}
	return nil
}
