package simulation

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// networkFaults are the faults of the segment and of what is on it.
var networkFaults = []kind{
	{name: "link down", weight: 6, shortest: 50 * ms, longest: 20 * sec, begin: linkDown, aims: (*cluster).at, cause: availability.DeadLink, bearable: shorterThanDebounce, exits: []int{exitConflict}},
	{name: "link flaps", weight: 3, shortest: 500 * ms, longest: 8 * sec, begin: linkFlaps, cause: availability.DeadLink, aims: (*cluster).at, exits: []int{exitConflict}},
	{name: "loss", weight: 4, shortest: 500 * ms, longest: 20 * sec, begin: loss, cause: availability.DeadLink, blocks: true, bearable: shorterThanDead, exits: []int{exitConflict}},
	{name: "disorder", weight: 4, shortest: 500 * ms, longest: 20 * sec, begin: disorder, cause: availability.Harmless, bearable: shorterThanDead, exits: []int{exitConflict}},
	{name: "one-way cut", weight: 3, shortest: 500 * ms, longest: 20 * sec, begin: oneWayCut, aims: (*cluster).at, pair: true, cause: availability.DeadLink, blocks: true, bearable: shorterThanDead, exits: []int{exitConflict}},
	{name: "split", weight: 3, shortest: 500 * ms, longest: 20 * sec, begin: split, cause: availability.DeadLink, blocks: true, bearable: shorterThanDead, exits: []int{exitConflict}},
	{name: "stranger", weight: 4, shortest: 500 * ms, longest: 40 * sec, begin: strangerArrives, cause: availability.LockLost, exits: []int{exitConflict}, address: true, ends: 1},
	{name: "mute stranger", weight: 2, shortest: 500 * ms, longest: 40 * sec, begin: muteStranger, cause: availability.LockLost, exits: []int{exitConflict}, address: true, ends: 1},
	{name: "forged claim", weight: 4, begin: forgedClaim, cause: availability.LockLost, exits: []int{exitConflict}, address: true, ends: 1},
	{name: "forged signals", weight: 2, shortest: 100 * ms, longest: 15 * sec, begin: forgedSignals, cause: availability.LockLost, blocks: true, address: true},
	{name: "stray probes", weight: 3, shortest: 100 * ms, longest: 2 * sec, begin: strayProbes, cause: availability.Handover, address: true},
	{name: "frames refused", weight: 4, shortest: 100 * ms, longest: 15 * sec, begin: framesRefused, cause: availability.DeadLink, blocks: true, aims: (*cluster).at, bearable: shorterThanDead},
	{name: "frames filtered", weight: 2, shortest: 100 * ms, longest: 15 * sec, begin: framesFiltered, aims: (*cluster).at, cause: availability.DeadLink, bearable: shorterThanDead, exits: []int{exitConflict}},
}

func linkDown(c *cluster, f fault) (up func()) {
	k := c.at(f).kernel
	var end func()
	c.locked(func() {
		end = c.excuseCutOff(k.name)
		k.setCarrier(false)
	})
	return func() {
		c.locked(func() {
			k.setCarrier(true)
			end()
		})
	}
}

func linkFlaps(c *cluster, f fault) func() {
	draw := f.rand()
	for range 2 + draw.IntN(5) {
		c.judge.then(f, availability.DeadLink, c.at(f))
		up := linkDown(c, f)
		time.Sleep(time.Duration(draw.Int64N(int64(f.lasts) / 4)))
		up()
		time.Sleep(time.Duration(draw.Int64N(int64(f.lasts) / 4)))
	}
	return nil
}

// bearableLoss returns the share of lost frames up to which there is one owner: see docs/internals/rare-two-owners.md#lost-answers.
// Call it with the network's mutex held.
func (c *cluster) bearableLoss() float64 {
	if c.net.filtersPings() {
		return 0.1
	}
	return 0.25
}

func loss(c *cluster, f fault) func() { return c.lose(0.02 + 0.6*f.rand().Float64()) }

// lose makes the segment lose a share of all frames.
func (c *cluster) lose(share float64) (undo func()) {
	end := func() {}
	c.locked(func() {
		if share+c.net.segment.noise > c.bearableLoss() {
			end = c.excuseHost(framesLost, "")
		}
		c.net.segment.loss = share
		c.net.look()
	})
	return func() {
		c.locked(func() {
			c.net.segment.loss = 0
			c.net.look()
			end()
		})
	}
}

// disorder delays frames by less than a probe waits for its answer.
func disorder(c *cluster, f fault) func() {
	c.locked(func() {
		c.net.segment.delay = 4 * ms
		c.net.segment.duplicate = f.rand().Float64() / 2
	})
	return func() {
		c.locked(func() { c.net.segment.delay, c.net.segment.duplicate = 0, 0 })
	}
}

func oneWayCut(c *cluster, f fault) func() {
	way := [2]mac{c.at(f).kernel.mac, c.hosts[f.peer].kernel.mac}
	var end func()
	c.locked(func() {
		end = c.excuseHost(splitSegment, c.at(f).name)
		c.net.segment.cut[way]++
		c.net.look()
	})
	return func() {
		c.locked(func() {
			c.net.segment.cut[way]--
			c.net.look()
			end()
		})
	}
}

func split(c *cluster, f fault) func() {
	draw := f.rand()
	var end func()
	c.locked(func() {
		for _, k := range c.net.kernels {
			c.net.segment.sides[k.mac] = draw.IntN(2) == 0
		}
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

func strangerArrives(c *cluster, f fault) func() { return arrive(c, f, false) }
func muteStranger(c *cluster, f fault) func()    { return arrive(c, f, true) }

func arrive(c *cluster, f fault, mute bool) func() {
	addr := c.addrs[f.addr]
	taken := false
	c.locked(func() { taken = c.net.strangers[addr] != nil })
	if taken {
		return nil
	}
	s := &stranger{net: c.net, mac: mac{2, 0, 0, 0, 0xff, byte(10 + f.addr)}, addr: addr, mute: mute}
	s.arrive()
	draw := f.rand()
	// A stranger that stays long enough stalls once, while the members back off.
	stall := time.AfterFunc(pick(draw, 9*sec, 18*sec, 24*sec), func() { s.stall(pick(draw, 1200*ms, 4*sec)) })
	return func() {
		stall.Stop()
		s.leave()
	}
}

func forgedClaim(c *cluster, f fault) func() {
	to := everybody
	if f.draw%2 == 0 {
		to = c.at(f).kernel.mac
	}
	c.locked(func() { c.net.client.claimed[c.addrs[f.addr]] = c.log.elapsed() })
	c.net.segment.forge(c.addrs[f.addr], to)
	return nil
}

// strayProbes moves an address while another station probes for it, which a host does
// that is to be configured with it.
func strayProbes(c *cluster, f fault) func() {
	from := mac{2, 0, 0, 0, 0xff, 2}
	send := func() {
		c.locked(func() {
			c.net.segment.transmit(probe(from, c.addrs[f.addr]))
		})
	}
	send()
	unpin := move(c, f)
	for range 20 {
		send()
		time.Sleep(ms)
	}
	return unpin
}

func framesRefused(c *cluster, f fault) func() { return setEgress(c, f, egressRefuse) }

func framesFiltered(c *cluster, f fault) func() { return setEgress(c, f, egressDrop) }

func setEgress(c *cluster, f fault, e egress) func() {
	k := c.at(f).kernel
	end := func() {}
	c.locked(func() {
		if e == egressDrop {
			end = c.excuseCutOff(k.name)
		}
		k.egress = e
		c.net.look()
	})
	return func() {
		c.locked(func() {
			k.egress = egressSent
			end()
			c.net.look()
		})
	}
}
