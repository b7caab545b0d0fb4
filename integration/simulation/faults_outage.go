package simulation

import (
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// keepingKinds returns the faults that concern on_outage = "keep".
func keepingKinds() []kind {
	all := []kind{{name: "on_outage reconfigured", weight: 3, shortest: 500 * ms, longest: 20 * sec, begin: reconfigureKeeping, cause: availability.Handover, followed: true}}
	for _, k := range slices.Concat(outageKinds, failoverKinds, partialKinds, savedKinds) {
		k.outage, k.late, k.exits = true, true, []int{exitLost, exitConflict}
		all = append(all, k)
	}
	return all
}

// outageKinds are the cases of on_outage = "keep". In a cluster with the theme outageFaults each comes alone and checks
// what the mode promises. In other clusters they are faults like any other.
var outageKinds = []kind{
	{name: "long outage", weight: 3, lengths: []time.Duration{sec, 3 * sec, 5 * sec, 8 * sec, 12 * sec, 25 * sec, 40 * sec}, begin: outageAlone, cause: availability.NoConsul, cutsOnly: true, sparesOwners: true},
	{name: "long outage for the owner", weight: 1, begin: outageForOwner, cause: availability.NoConsul, cutsOnly: true},
	{name: "long outage and an event", weight: 2, begin: outageAndEvent, cause: availability.NoConsul},
	{name: "long outage and a fault of an address", weight: 1, begin: outageAndAddress, cause: availability.NoConsul, sparesOwners: true},
	{name: "long outage and a split", weight: 1, begin: outageAndSplit, cause: availability.NoConsul, blocks: true},
}

const (
	// resumesWithin is how long after an outage keepers have their locks again, and the outage counts no more.
	resumesWithin = 22 * time.Second
	// givesWayWithin is the gap when a keeper gives way: that of a proof, if the released frame gets lost.
	givesWayWithin = 500 * time.Millisecond
	// atOnce is how long an agent may take for what it does without waiting.
	atOnce = 50 * time.Millisecond
)

// keepsAfter is how long after the start of an outage every hold has ended, and the kernel has removed what is not kept.
func (c *cluster) keepsAfter() time.Duration { return c.base.Consul.SessionTTL + sec }

// expect reports a violation unless ok holds or other faults may be the cause.
func (c *cluster) expect(ok bool, format string, args ...any) {
	if !ok && c.theme == outageFaults {
		c.violate(format, args...)
	}
}

// outage begins an outage of Consul for all hosts, and returns a function that waits until it is over.
func (c *cluster) outage(f fault, lasts time.Duration) (await func()) {
	f.lasts = lasts
	ends, draw := time.Now().Add(lasts), f.rand()
	var undo []func()
	if draw.IntN(2) == 0 {
		pick(draw, serversStopped, leaderKilled)(c, f)
	} else {
		begin := pick(draw, agentKilled, agentLeft, agentFrozen, agentCut)
		for f.host = range c.allHosts() {
			undo = append(undo, begin(c, f))
		}
	}
	return func() {
		time.Sleep(time.Until(ends))
		for _, i := range draw.Perm(len(undo)) {
			undo[i]()
			time.Sleep(pick(draw, 0, 0, 300*ms))
		}
	}
}

// ownership is one binding of an address.
type ownership struct {
	vip     config.VIP
	host    *host
	process *process
	address *address
	session string // that holds the lock, if any
}

// ownershipOf returns the present binding of an address, if one host has it.
func (c *cluster) ownershipOf(v config.VIP) (t ownership, ok bool) {
	h := c.ownerOf(v.Addr())
	if h == nil {
		return t, false
	}
	session := c.ledger.lock(c.lockOf(v.Addr())).Session
	c.mu.Lock()
	defer c.mu.Unlock()
	t = ownership{vip: v, host: h, process: h.process, session: session}
	c.locked(func() { t.address = h.kernel.addresses[v.Addr()] })
	return t, true
}

// keptOwnership is ownershipOf for the fault's address, or for the first one if that is not kept.
func (c *cluster) keptOwnership(f fault) (ownership, bool) {
	if v := c.base.VIPs[f.addr]; v.OnOutage.Keeps() {
		return c.ownershipOf(v)
	}
	return c.ownershipOf(c.base.VIPs[0])
}

// lasts reports whether the kernel has had the address ever since.
func (t ownership) lasts() (lasts bool) {
	t.host.cluster.locked(func() { lasts = t.host.kernel.addresses[t.vip.Addr()] == t.address })
	return lasts
}

// runs reports whether the same process still runs.
func (t ownership) runs() bool {
	t.host.cluster.mu.Lock()
	defer t.host.cluster.mu.Unlock()
	return t.host.process == t.process
}

// mayMove reports whether the ranking may move an address when Consul is back: by preempt, or to the rest of its group.
func (c *cluster) mayMove(v config.VIP) bool {
	return v.PreemptDelay > 0 || slices.ContainsFunc(c.base.VIPs, func(o config.VIP) bool { return v.Group != "" && o.Group == v.Group && !o.OnOutage.Keeps() })
}

// outageAlone checks that kept addresses stay, with their processes, and that the others go at the deadline.
func outageAlone(c *cluster, f fault) func() {
	await := c.outage(f, f.lasts)
	time.Sleep(min(f.lasts, sec)) // a handover may be under way
	var ownerships []ownership
	for _, v := range c.base.VIPs {
		if t, ok := c.ownershipOf(v); ok {
			ownerships = append(ownerships, t)
		}
	}
	time.Sleep(f.lasts - min(f.lasts, sec))
	for _, t := range ownerships {
		c.expect(t.lasts() || !t.vip.OnOutage.Keeps(), "%s has left %s in an outage", t.vip.Addr(), t.host.name)
		c.expect(!t.lasts() || t.vip.OnOutage.Keeps() || f.lasts < c.keepsAfter(), "%s keeps %s, which it is to release", t.host.name, t.vip.Addr())
	}
	await()
	c.judge.add(hit{fault: f.number, cause: availability.NoConsul, ending: true})
	if c.theme == outageFaults {
		time.Sleep(resumesWithin)
	}
	for _, t := range ownerships {
		if t.vip.OnOutage.Keeps() && !c.mayMove(t.vip) {
			// A standby whose session has survived cannot tell a short outage from a failure of the owner alone.
			_, survived := c.consul.Session(t.session)
			c.expect(t.lasts() || !survived && f.lasts < c.keepsAfter(), "%s has left %s after an outage", t.vip.Addr(), t.host.name)
			c.expect(t.runs(), "%s has ended because of an outage, although it kept %s", t.host.name, t.vip.Addr())
		}
	}
	return nil
}

// outageForOwner checks that an owner which alone is cut off from Consul gives way, before its deadline or after it.
func outageForOwner(c *cluster, f fault) func() {
	t, ok := c.keptOwnership(f)
	if !ok {
		return nil
	}
	addr, await := t.vip.Addr(), func() {}
	gap := c.watchGap(addr)
	if f.draw%3 == 0 { // the others come back first
		c.consul.StopServers(c.keepsAfter())
		await = func() { time.Sleep(c.keepsAfter() + resumesWithin) }
	}
	f.host = c.indexOf(t.host)
	end := pick(f.rand(), agentKilled, agentFrozen, agentCut)(c, f)
	defer end()
	await()
	time.Sleep(2*c.base.Consul.SessionTTL + 5*sec) // until Consul has ended the session, whatever gossip says
	if c.nuisances.has(refusals) {                 // to a member with a new session that is a severe outage
		time.Sleep(resumesWithin)
	}
	if c.failsOver(addr) { // the next holder waits for the keeper to get a session
		time.Sleep(resumesWithin)
	}
	c.awaitMove(t)
	wanted := slices.ContainsFunc(c.hosts, func(h *host) bool { return h != t.host && c.canServe(h, addr) })
	c.expect(!t.lasts() || !wanted, "%s does not give way to the member that has the lock of %s", t.host.name, addr)
	limit := givesWayWithin + c.capDelay() + c.net.slowness().Proof()
	if t.vip.PreemptDelay > 0 { // a handover may have followed, whose successor waits for its watch
		limit += c.nuisances.consulDelay()
		if s := c.settings(addr, availability.Handover); s.Contested && s.Proxied { // the switch's answer costs it a silence
			limit += s.LongerPause()
		}
	}
	c.expect(gap() <= limit, "%s had no owner for %s when %s gave way", addr, gap(), t.host.name)
	return nil
}

// eventually reports whether something comes true in time.
func eventually(limit time.Duration, holds func() bool) bool {
	for until := time.Now().Add(limit); !holds(); time.Sleep(min(settleStep, time.Until(until))) {
		if !time.Now().Before(until) {
			return false
		}
	}
	return true
}

// awaitMove waits until another host answers for an address, for as long as max_arp_rate may delay that.
func (c *cluster) awaitMove(t ownership) {
	eventually(c.capDelay(), func() bool {
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		return c.theme != outageFaults || slices.ContainsFunc(c.net.client.owners(t.vip.Addr()), func(k *kernel) bool { return k != t.host.kernel })
	})
}

// cutOff cuts hosts off from Consul's servers.
func cutOff(hosts ...*host) (heal func()) {
	for _, h := range hosts {
		h.consul.Cut(true)
	}
	return func() {
		for _, h := range hosts {
			h.consul.Heal()
		}
	}
}

func (c *cluster) indexOf(h *host) int { return slices.Index(c.hosts, h) }

// ending is an event after which a keeper's address must go.
type ending struct {
	name   string
	cause  availability.Cause
	begin  func(c *cluster, f fault) (end func())
	within time.Duration
}

// endings returns the events that end the keeping of an address.
func (c *cluster) endings(v config.VIP) []ending {
	expires := c.settings(v.Addr(), availability.DeadProcess).Lifetime() + latestRemoval
	all := []ending{
		{"SIGTERM", availability.Handover, terminate, atOnce + c.hookTimeout()},
		{"SIGKILL", availability.DeadProcess, forLong(kill), expires}, // a new process would adopt it
		{"a pause", availability.DeadProcess, pause, expires},
		{"the loss of the carrier", availability.DeadLink, linkDown, link.CarrierDebounce + atOnce},
		{"a stall of the switch", availability.DeadLink, switchStalls, 5*sec + c.capDelay() + c.net.slowness().Hearing(4)}, // three silent rounds, and the rest of one
	}
	if c.net.segment.noise == 0 && c.net.segment.suppression != dropsProbes { // else the owner may not hear it
		all = append(all, ending{"a claim", availability.LockLost, strangerArrives, atOnce})
	}
	if v.WhenNoneFit == config.NoneFitRelease && slices.Contains(v.Require, web.Name) {
		dies := func(c *cluster, f fault) func() { return c.at(f).killService(web.Service) }
		within := web.Interval + atOnce
		if v.Service != "" {
			within += 10 * sec // the address of a pool waits for a replacement of its service
		}
		all = append(all, ending{"a failing check", availability.FailedCheck, dies, within})
	}
	return all
}

// outageAndEvent checks that a keeper's address goes when it must.
func outageAndEvent(c *cluster, f fault) func() {
	t, ok := c.keptOwnership(f)
	if !ok {
		return nil
	}
	e := pick(f.rand(), c.endings(t.vip)...)
	e.within += c.net.slowness().Exchange()
	defer cutOff(c.allHosts()...)()
	time.Sleep(c.keepsAfter())
	if c.theme != outageFaults {
		return nil // the other faults are the events
	}
	f.host, f.addr = c.indexOf(t.host), slices.Index(c.addrs, t.vip.Addr())
	c.judge.add(hit{fault: f.number, cause: e.cause})
	defer c.judge.then(f, availability.Return, nil)
	end := e.begin(c, f)
	c.expect(eventually(e.within, func() bool { return !t.lasts() }), "%s still keeps %s %s after %s", t.host.name, t.vip.Addr(), e.within, e.name)
	if end != nil {
		end()
	}
	return nil
}

// outageAndAddress lets something happen to one address at any moment of an outage. The others are still owed.
func outageAndAddress(c *cluster, f fault) func() {
	await, draw := c.outage(f, c.keepsAfter()+4*sec), f.rand()
	time.Sleep(time.Duration(draw.Int64N(int64(c.keepsAfter()))))
	c.judge.revoke(c.groupOf(c.addrs[f.addr])...)
	c.judge.add(hit{fault: f.number, cause: availability.LockLost, addrs: c.groupOf(c.addrs[f.addr]), exits: true})
	end := pick(draw, forgedClaim, strangerArrives)(c, f)
	await()
	return end
}

// outageAndSplit separates an owner and the gateway from Consul and the other hosts, of which one takes the address. One
// owner must remain when the segment heals: during an outage for all, or else the one that has the lock.
func outageAndSplit(c *cluster, f fault) func() {
	t, ok := c.keptOwnership(f)
	if !ok || c.net.gateway == nil || c.nuisances.has(deadGateway) {
		return nil
	}
	addr := t.vip.Addr()
	heal := c.splitOff(t.host.kernel)
	defer cutOff(t.host)()
	time.Sleep(c.keepsAfter() + 5*sec)
	c.awaitMove(t)
	forAll := f.draw%3 != 0
	if forAll {
		defer cutOff(slices.DeleteFunc(c.allHosts(), func(h *host) bool { return h == t.host })...)()
		time.Sleep(c.keepsAfter())
	}
	time.Sleep(time.Duration(f.draw) * ms)
	heal()
	if c.theme != outageFaults {
		return nil
	}
	one := func() bool { return c.ownerOf(addr) != nil }
	c.expect(eventually(c.rivalsMeetWithin(), one), "%s has not one owner %s after a split has healed", addr, c.rivalsMeetWithin())
	time.Sleep(rivalsMeet)
	// An owner that has Consul may be preempted meanwhile, and under max_arp_rate its successor needs seconds.
	preempted := !forAll && t.vip.PreemptDelay > 0 && eventually(givesWayWithin+c.nuisances.consulDelay()+c.capDelay(), one)
	gathered := t.vip.Group != "" && eventually(givesWayWithin, one)
	c.expect(one() || preempted || gathered, "both owners of %s have yielded after a split has healed", addr)
	if !forAll && c.failsOver(addr) { // a holder that has not bound the address waits for the host that serves it
		time.Sleep(resumesWithin)
	}
	wanted := slices.ContainsFunc(c.hosts, func(h *host) bool { return h != t.host && c.canServe(h, addr) })
	c.expect(forAll || !t.lasts() || !wanted, "%s keeps %s beside the member that has the lock", t.host.name, addr)
	return nil
}

// splitOff separates a host and the gateway from all others.
func (c *cluster) splitOff(k *kernel) (heal func()) {
	var end func()
	c.locked(func() {
		c.net.segment.sides[k.mac], c.net.segment.sides[c.net.gateway.mac] = true, true
		end = c.excuseSplit()
		c.net.look()
	})
	return func() {
		c.locked(func() {
			clear(c.net.segment.sides)
			c.net.look()
			end()
		})
	}
}
