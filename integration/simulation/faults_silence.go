package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// silenceFaults are the faults of which other stations only see that a machine does not
// answer, or answers no more.
var silenceFaults = []kind{
	{name: "stall of a host", weight: 8, lengths: stalls, begin: hostStalls, aims: (*cluster).at, cause: availability.DeadLink, bearable: shorterThanDead, exits: []int{exitLost, exitConflict}},
	{name: "stall of the switch", weight: 4, shortest: 2 * sec, longest: 10 * sec, begin: switchStalls, cause: availability.Harmless, bearable: forEver, exits: []int{exitConflict}},
	{name: "router down", weight: 4, shortest: 100 * ms, longest: 40 * sec, begin: routerDown, cause: availability.Harmless, bearable: forEver},
	{name: "own address unanswered", weight: 4, shortest: 100 * ms, longest: 40 * sec, begin: ownUnanswered, cause: availability.Harmless, bearable: forEver},
	{name: "own address changed", weight: 2, shortest: 100 * ms, longest: 40 * sec, begin: ownChanged, cause: availability.Harmless, bearable: forEver},
	{name: "back at the take", weight: 6, shortest: 2 * sec, longest: 5 * sec, begin: backAtTake, cause: availability.DeadProcess, exits: []int{exitLost, exitConflict}},
	{name: "stall in turn", weight: 6, shortest: 2 * sec, longest: 5 * sec, begin: stallInTurn, cause: availability.DeadLink, exits: []int{exitLost, exitConflict}},
	{name: "crash in a transfer", weight: 4, shortest: 2 * sec, longest: 20 * sec, begin: crashInTransfer, cause: availability.Handover},
	{name: "crash in a proof", weight: 8, shortest: 2 * sec, longest: 20 * sec, begin: crashInProof, cause: availability.DeadProcess},
	{name: "stall in a proof", weight: 4, shortest: 2 * sec, longest: 20 * sec, begin: stallInProof, cause: availability.DeadProcess, exits: []int{exitConflict}},
	{name: "stall as the lock frees", weight: 6, shortest: 6 * sec, longest: 20 * sec, begin: stallAsLockFrees, cause: availability.DeadProcess, exits: []int{exitConflict}},
	{name: "queue as the lock frees", weight: 3, shortest: 6 * sec, longest: 20 * sec, begin: queueAsLockFrees, cause: availability.DeadProcess, strain: queueOf, aims: (*cluster).at},
}

// stalls are how long a host may stall: for less than others take it for dead, just as
// long, and longer.
var stalls = []time.Duration{50 * ms, 150 * ms, 400 * ms, 2 * sec}

// hostStalls drops the frames of a host in both directions. Its processes run on. On one
// network with Consul, its agent is cut off as well.
func hostStalls(c *cluster, f fault) func() {
	h, alone := c.at(f), f.draw%2 == 0
	var end func()
	c.locked(func() {
		end = c.excuseCutOff(h.name)
		h.kernel.stall()
	})
	if !alone {
		h.consul.Cut(true)
	}
	return func() {
		c.locked(func() {
			h.kernel.recover()
			end()
		})
		if !alone {
			h.consul.Heal()
		}
	}
}

// switchStalls drops all frames. Nobody hears a router then, so silence proves nothing,
// and every address stays where it is.
func switchStalls(c *cluster, _ fault) func() {
	end := func() {}
	c.locked(func() {
		if !c.net.hasGateway() {
			end = c.excuseHost(stallWithoutWitness, "")
		}
		c.net.segment.stalled = true
		c.net.look()
	})
	return func() {
		c.locked(func() {
			c.net.segment.stalled = false
			c.net.look()
			end()
			for _, end := range c.net.segment.awaited {
				end()
			}
			c.net.segment.awaited = nil
		})
	}
}

// stallUntilTaken drops the frames of an owner's host until another member has taken the
// lock of an address, and reports whether that was so.
func (c *cluster) stallUntilTaken(owner *host, f fault) bool {
	taken := c.ledger.changes.watch(func(change simconsul.Change) bool {
		return change.Key == c.lockKey(f) && change.New != nil && kv.ParseRecord(change.New.Value).TookFrom == owner.name
	})
	defer taken.stop()
	c.judge.then(f, availability.DeadLink, owner)
	var end func()
	c.locked(func() {
		end = c.excuseCutOff(owner.name)
		owner.kernel.stall()
	})
	_, ok := taken.await(f.lasts)
	c.locked(func() {
		owner.kernel.recover()
		end()
	})
	return ok
}

// backAtTake kills the owner's process, and drops the frames of its host until its lock
// has been taken. The answer to that comes only when the host may be heard again, whose
// kernel still has the address.
func backAtTake(c *cluster, f fault) func() {
	owner := c.ownerOf(c.addrs[f.addr])
	if owner == nil {
		return nil
	}
	undelayed := c.delayAnswers(time.Duration(1+f.rand().IntN(6)) * 50 * ms)
	c.mu.Lock()
	owner.kill()
	c.mu.Unlock()
	c.stallUntilTaken(owner, f)
	return undelayed
}

// stallInTurn drops the frames of an owner's host until its lock has been taken, and some
// seconds later those of the next one.
func stallInTurn(c *cluster, f fault) func() {
	draw := f.rand()
	for range 2 {
		owner := c.ownerOf(c.addrs[f.addr])
		if owner == nil || !c.stallUntilTaken(owner, f) {
			return nil
		}
		time.Sleep(safeFor + time.Duration(draw.Int64N(int64(4*sec))))
	}
	return nil
}

// delayAnswers delays Consul's answers to all transactions.
func (c *cluster) delayAnswers(by time.Duration) (undo func()) {
	set := func(fate func(simconsul.Request) simconsul.Fate) {
		for _, h := range c.hosts {
			h.setFate(fate)
		}
	}
	set(func(r simconsul.Request) (fate simconsul.Fate) {
		if r.Path == "/v1/txn" {
			fate.AnswerDelay = by
		}
		return fate
	})
	return func() { set(nil) }
}

func routerDown(c *cluster, _ fault) func() {
	set := func(on bool) {
		if g := c.net.gateway; g != nil {
			c.locked(func() {
				g.on = on && !g.dead
				c.net.look()
			})
		}
	}
	set(false)
	return func() { set(true) }
}

func ownUnanswered(c *cluster, f fault) func() {
	set := func(mute bool) {
		c.locked(func() {
			c.at(f).kernel.mute = mute
			c.net.look()
		})
	}
	set(true)
	if len(c.hosts) == 2 && (c.nuisances.has(deadGateway) || c.net.router == c.at(f).kernel.own) {
		// It is the other host's last witness. After 12 s that host would give its link up.
		time.AfterFunc(min(f.lasts, 10*sec), func() { set(false) })
	}
	return func() { set(false) }
}

// ownChanged gives a host other addresses of its own. The router keeps its own.
func ownChanged(c *cluster, f fault) func() {
	k := c.at(f).kernel
	before := k.own
	if before == c.net.router {
		return nil
	}
	set := func(own ownAddrs) {
		c.locked(func() {
			k.own = own
			k.report(event{identity: true})
		})
	}
	set(newOwnAddrs(byte(31 + f.host)))
	return func() { set(before) }
}

// crashInTransfer moves an address, and lets the owner or the successor die while the
// successor waits for the address.
func crashInTransfer(c *cluster, f fault) func() {
	draw := f.rand()
	transfer := c.ledger.changes.watch(func(change simconsul.Change) bool {
		return change.New != nil && change.New.Session != "" && kv.ParseRecord(change.New.Value).State == kv.RecordHandover
	})
	defer transfer.stop()
	unpin := move(c, f)
	change, ok := transfer.await(f.lasts)
	if !ok {
		unpin()
		return nil
	}
	time.Sleep(time.Duration(draw.Int64N(int64(pick(draw, ms, 20*ms, 300*ms)))))
	record := kv.ParseRecord(change.New.Value)
	c.judge.then(f, availability.DeadHost, nil)
	restore := c.powerOff(c.named(pick(draw, record.From, record.Node)))
	return func() {
		restore()
		unpin()
	}
}

// killedUntilProof kills the owner's process, whose kernel goes on answering, and returns
// the successor's first probe.
func killedUntilProof(c *cluster, f fault) (owner *host, probe *frame, ok bool) {
	addr := c.addrs[f.addr]
	owner = c.ownerOf(addr)
	if owner == nil {
		return nil, nil, false
	}
	proof := c.net.sent.watch(func(f *frame) bool { return f.probes() && f.target == addr && f.from != owner.kernel.mac })
	defer proof.stop()
	c.mu.Lock()
	owner.kill()
	c.mu.Unlock()
	probe, ok = proof.await(f.lasts)
	return owner, probe, ok
}

// crashInProof lets the killed owner's host, or the successor, die while the successor
// probes for the address.
func crashInProof(c *cluster, f fault) func() {
	draw := f.rand()
	owner, probe, ok := killedUntilProof(c, f)
	if !ok {
		return nil
	}
	time.Sleep(time.Duration(draw.Int64N(int64(pick(draw, ms, 20*ms, 300*ms, sec, sec)))))
	c.judge.then(f, availability.DeadHost, nil)
	for _, h := range c.hosts {
		if h.kernel.mac == probe.from && draw.IntN(3) > 0 {
			return c.powerOff(h)
		}
	}
	return c.powerOff(owner)
}

// awaitLockChange reports whether the lock of the fault's address leaves its session while the fault lasts.
func (c *cluster) awaitLockChange(f fault) bool {
	left := c.ledger.changes.watch(func(change simconsul.Change) bool {
		return change.Key == c.lockKey(f) && change.Old != nil && (change.New == nil || change.New.Session != change.Old.Session)
	})
	defer left.stop()
	_, ok := left.await(f.lasts)
	return ok
}

// stallFor drops the frames of a host for a time. It keeps Consul.
func (c *cluster) stallFor(h *host, d time.Duration) {
	defer hostStalls(c, fault{host: c.indexOf(h)})()
	time.Sleep(d)
}

// stallAsLockFrees kills the owner's process, and stalls its port when the lock changes hands, for no longer than is tolerated.
func stallAsLockFrees(c *cluster, f fault) func() {
	draw, owner := f.rand(), c.ownerOf(c.addrs[f.addr])
	if owner == nil {
		return nil
	}
	f.host = c.indexOf(owner)
	start := forLong(kill)(c, f)
	if c.awaitLockChange(f) {
		time.Sleep(time.Duration(draw.Int64N(int64(pick(draw, ms, 20*ms, 300*ms)))))
		c.judge.then(f, availability.DeadLink, owner)
		c.stallFor(owner, toleratedPause(c.base.VIPs[f.addr].HostCheck)*pick[time.Duration](draw, 3, 6, 9)/10)
	}
	return start
}

func queueOf(c *cluster, f fault) strain { return drawFullQueue(f.rand(), c.at(f)) }

// queueAsLockFrees kills a process, and fills its host's queue at once when one of its locks changes hands.
func queueAsLockFrees(c *cluster, f fault) func() {
	f.addr = slices.IndexFunc(c.addrs, func(addr netip.Addr) bool { return c.ownerOf(addr) == c.at(f) })
	if f.addr < 0 {
		return nil
	}
	start := forLong(kill)(c, f)
	if c.awaitLockChange(f) {
		c.addStrain(queueOf(c, f))
		time.Sleep(2 * sec)
		c.relieve(queueOf(c, f))
	}
	return start
}

// stallInProof stalls the switch while the successor probes for the address.
func stallInProof(c *cluster, f fault) func() {
	draw := f.rand()
	if _, _, ok := killedUntilProof(c, f); !ok {
		return nil
	}
	time.Sleep(time.Duration(draw.Int64N(int64(20 * ms))))
	end := switchStalls(c, f)
	time.Sleep(pick(draw, stalls...))
	end()
	return nil
}

// named returns the host with that name, or nil.
func (c *cluster) named(name string) *host {
	for _, h := range c.hosts {
		if h.name == name {
			return h
		}
	}
	if i := slices.IndexFunc(c.elsewhere, func(h *host) bool { return h.name == name }); i >= 0 {
		return c.elsewhere[i]
	}
	if c.gone != nil && c.gone.name == name {
		return c.gone
	}
	return nil
}

// ownerOf returns the host that alone answers for an address, or nil.
func (c *cluster) ownerOf(addr netip.Addr) *host {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if owners := c.net.client.owners(addr); len(owners) == 1 && c.named(owners[0].name) != c.gone {
		return c.named(owners[0].name)
	}
	return nil
}
