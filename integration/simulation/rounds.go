package simulation

import (
	"maps"
	"net/netip"
	"strings"
	"sync"
	"time"
)

// recovers is longer than the longest back-off of anything that failed.
const recovers = 6 * time.Second

// run starts the cluster, injects the faults in rounds, and stops it.
func (c *cluster) run(rounds [][]fault) {
	stopped := make(chan struct{})
	defer close(stopped)
	go c.net.segment.deliver(stopped)
	if len(c.hosts) == 2 {
		go every(sec/2, stopped, c.net.chatter)
	}
	c.start()
	judged := make(chan struct{})
	var judging sync.WaitGroup
	judging.Go(func() { c.judge.run(judged) })
	c.beginNuisances()
	c.settle(nil, nil)
	for _, round := range rounds {
		if c.failures.any() {
			break
		}
		c.rounds = append(c.rounds, round)
		c.net.needs.nextRound()
		c.play(round)
	}
	if c.failures.any() {
		c.judge.awaitServed() // to tell a late address from one that stays down
	}
	close(judged)
	judging.Wait()
	c.judgeHistory()
	c.stop()
}

// start starts the instances.
func (c *cluster) start() {
	c.prepareNuisances()
	c.judge.upheaval()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.allHosts() {
		h.ensure()
	}
	if c.gone != nil {
		c.gone.ensure()
	}
}

// play injects the faults of a round, and waits until the cluster has settled.
func (c *cluster) play(round []fault) {
	switch c.theme {
	case bearableFaults:
		time.Sleep(c.betweenShortFaults()) // two that are short need not be, one after the other
	case singleFaults, outageFaults:
		c.awaitQuiet()
		c.alone.Store(true)
		c.checkExits(nil) // a hold may end by its deadline after the last round has settled
	}
	c.expectStrains(round)
	before := c.moves()
	if c.theme == followedFaults {
		c.follow(round)
	} else {
		c.inject(round)
	}
	c.settle(round, before)
	c.alone.Store(false)
	c.locked(c.net.client.chronicle.endFault)
}

// betweenShortFaults returns how long a short fault has an effect. With failover, standbys poll an owner that has lacked
// Consul in the last dead_man + 6 s. A silence of 0.2 s then moves the address, however slow the host check is.
func (c *cluster) betweenShortFaults() time.Duration {
	pause := recovers
	for _, v := range c.base.VIPs {
		if v.OnOutage.FailsOver() {
			pause = max(pause, v.DeadMan+7*sec)
		}
	}
	return pause
}

// awaitQuiet waits until earlier faults have no effect any more. It does not wait for a back-off.
func (c *cluster) awaitQuiet() {
	for before := map[netip.Addr]int(nil); !maps.Equal(before, c.moves()) && !c.failures.any(); {
		before = c.moves()
		time.Sleep(c.feltFor())
		c.judge.awaitServed()
	}
	c.judge.forget()
}

// inject begins and ends the faults of a round.
func (c *cluster) inject(round []fault) {
	c.setCalm(false)
	c.roundBegan = c.log.elapsed()
	var all sync.WaitGroup
	for _, f := range round {
		all.Go(func() {
			time.Sleep(f.at)
			c.suffer(f)
		})
	}
	stop := make(chan struct{})
	var checks sync.WaitGroup
	checks.Go(func() { every(settleStep, stop, c.check) })
	all.Wait()
	close(stop)
	checks.Wait()
}

// suffer begins and ends a fault. Half of those that come alone hit an owner.
func (c *cluster) suffer(f fault) {
	if owner := c.ownerOf(c.addrs[f.addr]); c.theme == singleFaults && owner != nil && owner != c.at(f) && f.draw >= 500 {
		f.host, f.peer = c.indexOf(owner), f.host
	}
	c.log.add("fault", "%s begins", f)
	if f.kind.late {
		defer c.makesLate()()
	}
	if f.kind.late && f.kind.blocks {
		c.erratic.Add(1)
		defer c.erratic.Add(-1)
	}
	if c.alone.Load() {
		c.attribute(f)
	}
	undo, began := c.judge.begin(f)
	if undo != nil {
		time.Sleep(f.lasts)
	}
	if c.alone.Load() {
		c.judge.awaitServed()
	}
	c.judge.end(began, undo)
	c.log.add("fault", "%s ends", f)
}

// follow begins the faults of a round, and ends them when the cluster is as they want it.
func (c *cluster) follow(round []fault) {
	c.roundBegan = c.log.elapsed()
	var ends []func()
	for _, f := range round {
		c.log.add("fault", "%s begins", f)
		undo, began := c.judge.begin(f)
		ends = append(ends, func() { c.judge.end(began, undo) })
	}
	c.await(nil, nil)
	for _, end := range ends {
		end()
	}
	c.log.add("fault", "the round ends")
}

// makesLate begins a time in which requests to Consul are late, and returns what ends it.
func (c *cluster) makesLate() (end func()) {
	c.lateNow.Add(1)
	return func() {
		c.lateUntil.Store(int64(c.log.elapsed() + c.feltFor()))
		c.lateNow.Add(-1)
	}
}

// late reports whether a request may be carried out that was made long ago.
func (c *cluster) late() bool {
	return c.lateNow.Load() > 0 || int64(c.log.elapsed()) < c.lateUntil.Load()
}

func (c *cluster) setCalm(calm bool) {
	if calm {
		c.withdraw()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calm = calm
	for _, h := range c.allHosts() {
		if calm {
			h.ensure()
		}
	}
}

// withdraw deletes the keys of operators: a restored snapshot may have brought some back.
func (c *cluster) withdraw() {
	for _, pair := range c.consul.List(c.keys.Folder()) {
		own := strings.HasSuffix(pair.Key, "/.lock") || strings.HasPrefix(pair.Key, c.keys.Member("")) || strings.HasPrefix(pair.Key, c.keys.Drain(spareHost))
		for !own && c.consul.Delete(pair.Key) != nil {
			time.Sleep(settleStep)
		}
	}
}

// stop stops every instance, and everything that runs.
func (c *cluster) stop() {
	c.mu.Lock()
	for _, h := range c.allHosts() {
		h.stopForGood()
	}
	c.mu.Unlock()
	c.processes.Wait()
	if !c.failures.any() {
		c.checkStopped()
	}
	c.consul.Close()
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for _, k := range c.net.kernels {
		for _, a := range k.addresses {
			if a.expires != nil {
				a.expires.Stop()
			}
		}
	}
	for addr := range c.net.strangers {
		delete(c.net.strangers, addr)
	}
}
