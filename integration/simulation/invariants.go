package simulation

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// settleStep is how often it is looked whether the cluster has settled.
	settleStep = 100 * time.Millisecond

	// settledFor is how long it has to stay so.
	settledFor = 1500 * time.Millisecond
)

// stopWithin is how long a stop may take: 4 s, what a late timer adds, the hooks before the
// release, and twice as long for those after it.
func (c *cluster) stopWithin() time.Duration { return 4*sec + 100*ms + 3*c.hookTimeout() }

// prepareWithin is how long a restart may wait for moves, hooks and Consul, before it turns into a stop.
func (c *cluster) prepareWithin() time.Duration { return 4*sec + 200*ms + 2*c.hookTimeout() }

// settleLimit is how long after the last fault every address has an owner again: the
// servers end a session at twice its TTL, a scheduler starts a process again, and a
// node that found nobody to ask waits a moment.
func (c *cluster) settleLimit() time.Duration {
	limit := 2*c.base.Consul.SessionTTL + 10*time.Second + max(c.capDelay(), c.rotationDelay())
	for _, v := range c.base.VIPs {
		if v.Takeover == "strict" {
			return limit + 30*time.Second
		}
	}
	return limit
}

// settle waits until the cluster is as it should be without a fault.
func (c *cluster) settle(round []fault, before map[netip.Addr]int) {
	c.setCalm(true)
	c.await(round, before)
}

// await waits until the cluster is as it should be now.
func (c *cluster) await(round []fault, before map[netip.Addr]int) {
	began, since := time.Now(), time.Time{}
	recovering := map[netip.Addr]bool{}
	for !c.failures.any() {
		wrong := c.wrong(func(netip.Addr) bool { return false })
		switch {
		case wrong != "":
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) >= settledFor:
			unasked := c.checkExits(round)
			c.checkOthers(round, before, unasked)
			c.checkBearable(round, before, unasked)
			return
		}
		if wrong != "" {
			c.checkSettling(time.Since(began), recovering)
		}
		c.check()
		time.Sleep(settleStep)
	}
}

// checkSettling checks that a cluster may still be unsettled. It adds to the addresses that have waited for a back-off.
func (c *cluster) checkSettling(waited time.Duration, recovering map[netip.Addr]bool) {
	shifts := slices.ContainsFunc(c.addrs, c.recovering) // the shares of the hosts
	for _, addr := range c.addrs {
		recovering[addr] = recovering[addr] || c.recovering(addr) || (shifts && c.vipOf(addr).PreemptDelay > 0)
	}
	over := waited - c.settleLimit()
	if over <= 0 {
		return
	}
	excused := func(addr netip.Addr) bool {
		return c.excusedBy(settlesLate, addr, recovering[addr] && over <= excuseNamed(settlesLate).bound.lasts)
	}
	wrong := c.wrong(excused)
	if wrong == "" {
		return
	}
	c.violate("%s after the last fault: %s", waited, wrong)
	for _, addr := range c.addrs {
		if w := c.wanted(addr); len(c.ownersOf(addr)) == 0 && len(w.willing) > 0 && len(w.unbound) == 0 && !excused(addr) {
			c.violate("%s stays down after the last fault", addr)
		}
	}
}

// check checks what must hold at any time.
func (c *cluster) check() {
	c.checkKeepers()
	c.checkUnlocked()
	c.checkTakes()
	c.checkLoops()
}

// catchesUp is how long a process that was held up may take to finish the work that it had begun.
const catchesUp = 10 * time.Second

// checkLoops checks that no loop counts as stuck, for which systemd would kill the process.
func (c *cluster) checkLoops() {
	for _, h := range c.hosts {
		c.mu.Lock()
		p, runs := h.process, h.runs()
		c.mu.Unlock()
		c.locked(func() { runs = runs && h.kernel.held == nil && h.kernel.slow == 0 })
		switch now := c.log.elapsed(); {
		case p == nil:
		case !runs:
			p.heldUp = now
		case now-p.heldUp > catchesUp:
			for _, loop := range p.loops.Stuck() {
				c.violate("the loop %q of %s counts as stuck", loop.Name, p.name)
			}
		}
	}
}

// checkUnlocked checks that no address is bound for long without its lock.
func (c *cluster) checkUnlocked() {
	for i, addr := range c.addrs {
		limit := c.base.Consul.SessionTTL + latestRemoval
		if c.base.VIPs[i].OnOutage.FailsOver() { // the session of the previous owner may linger, and the server needs a new one
			limit = 2*c.base.Consul.SessionTTL + 10*sec
		}
		owner := ""
		if lock := c.ledger.lock(c.keys.Lock(addr.String())); lock.Session != "" {
			owner = lock.Record.Node
		}
		c.net.mu.Lock()
		for _, k := range c.net.kernels {
			a := k.addresses[addr]
			now := c.log.elapsed()
			switch {
			case a == nil || !a.ours || k.name == owner || k.still != nil:
				if a != nil {
					a.unlocked = 0
				}
			case a.unlocked == 0:
				a.unlocked = now
			case now-a.unlocked > limit:
				c.violate("%s has %s for %s, and its lock belongs to %q", k.name, addr, limit, owner)
			}
		}
		c.net.mu.Unlock()
	}
}

// exited records the end of a process. The mutex is held.
func (c *cluster) exited(p *process, code int, err error) {
	now := c.log.elapsed()
	c.exits = append(c.exits, exit{now, p, code, err})
	c.judgeConflict(p, err)
	limit := c.stopWithin()
	if p.restarts {
		limit += c.prepareWithin()
	}
	if code == exitStopped && p.stopped != 0 && now-p.stopped > limit && !c.excusedBy(hinderedStop, netip.Addr{}, p.hindered) {
		c.violate("%s took %s to stop", p.name, now-p.stopped)
	}
}

// checkExits checks the exit codes of a round: each must be one that a recent fault
// explains. It returns how many instances ended by themselves.
func (c *cluster) checkExits(round []fault) (unasked int) {
	c.mu.Lock()
	exits := c.exits
	c.exits = nil
	c.mu.Unlock()
	allowed := []int{exitKilled}
	for _, f := range c.felt(round) {
		if !f.kind.onlyConsul() || !c.needsNoConsul() {
			allowed = append(allowed, f.kind.exits...)
		}
	}
	for _, e := range exits {
		switch {
		case e.code == exitStopped && e.process.stopped != 0, e.code == exitKilled:
			continue
		case !slices.Contains(allowed, e.code):
			c.violate("%s ended with %d, which no recent fault explains: %v", e.process.name, e.code, e.err)
		}
		unasked++
	}
	return unasked
}

// checkOthers checks a round whose faults all concern one address: processes end only as
// often as those faults explain, and if none ends, no address moves but those of its group.
func (c *cluster) checkOthers(round []fault, before map[netip.Addr]int, exits int) {
	if len(round) == 0 || slices.ContainsFunc(round, func(f fault) bool { return !f.kind.address }) {
		return
	}
	explained := 0
	if c.roundBegan < c.otherUntil {
		return // what the round before has broken may still have an effect
	}
	for _, f := range round {
		if f.addr != round[0].addr {
			return
		}
		explained += f.kind.ends
	}
	if exits > explained {
		c.violate("%d instances ended because of one address, of which its faults explain %d", exits, explained)
	}
	moves := c.moves()
	for i, v := range c.base.VIPs {
		concerned := i == round[0].addr || (v.Group != "" && v.Group == c.base.VIPs[round[0].addr].Group)
		if exits == 0 && !concerned && v.PreemptDelay == 0 && moves[v.Addr()] != before[v.Addr()] {
			c.violate("%s moved because of another address", v.Addr())
		}
	}
}

// checkBearable checks that a short fault has ended no instance and moved no address.
func (c *cluster) checkBearable(round []fault, before map[netip.Addr]int, exits int) {
	if c.theme != bearableFaults || len(round) == 0 {
		return
	}
	if exits > 0 {
		c.violate("%d instances ended because of a short fault", exits)
	}
	moves := c.moves()
	for _, v := range c.base.VIPs {
		if v.PreemptDelay == 0 && moves[v.Addr()] != before[v.Addr()] {
			c.violate("%s moved because of a short fault", v.Addr())
		}
	}
}

// moves is how often each address has moved.
func (c *cluster) moves() map[netip.Addr]int {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	moves := map[netip.Addr]int{}
	for addr, trail := range c.net.client.trails {
		moves[addr] = len(trail)
	}
	return moves
}

// checkStopped checks that nothing is left of stopped instances.
func (c *cluster) checkStopped() {
	c.net.mu.Lock()
	for _, k := range c.net.kernels {
		for addr, a := range k.addresses {
			if a.ours {
				c.violate("%s still has %s after all instances have stopped", k.name, addr)
			}
		}
	}
	c.net.mu.Unlock()
	held := c.heldKeys()
	if len(held) > 0 {
		// An instance that could not clean up, because Consul had no leader, may have been
		// the last one of its host. Consul ends its session after twice the TTL at most.
		time.Sleep(2*c.base.Consul.SessionTTL + time.Second)
		held = c.heldKeys()
	}
	for _, key := range held {
		c.violate("a session holds %s after all instances have stopped", key)
	}
}

// heldKeys are the keys that a session holds.
func (c *cluster) heldKeys() (keys []string) {
	for _, pair := range c.consul.List(c.keys.Folder()) {
		if pair.Session != "" {
			keys = append(keys, pair.Key)
		}
	}
	return keys
}

// spread counts the addresses of each host.
func (c *cluster) spread() map[string]int {
	count := map[string]int{}
	for _, addr := range c.addrs {
		c.locked(func() { count[names(c.net.client.owners(addr))]++ })
	}
	return count
}
