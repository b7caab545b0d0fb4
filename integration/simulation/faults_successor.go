package simulation

import (
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// successorFaults strike a member just before an address is handed to it, or just after.
var successorFaults = []kind{
	{name: "successor dead", weight: 5, shortest: 5 * sec, longest: 15 * sec, begin: successorDead, cause: availability.TakeBack, machine: true},
	{name: "new owner fails", weight: 6, shortest: 2 * sec, longest: 15 * sec, begin: newOwnerFails, cause: availability.Handover, exits: []int{exitLost, exitConflict}, machine: true, late: true},
}

// newOwnerFails moves an address, and lets the new owner fail within a second.
func newOwnerFails(c *cluster, f fault) func() {
	addr, next, draw := c.addrs[f.addr], c.at(f), f.rand()
	owner := c.ownerOf(addr)
	if owner == nil {
		return nil
	}
	if owner == next {
		next = c.hosts[f.peer]
	}
	after, e := time.Duration(draw.Int64N(int64(sec))), pick(draw, pick(draw, failures...), failure{availability.DeadHost, crash})
	return c.failAfterMove(f, addr, next, after, e)
}

// failAfterMove moves an address to a host, and lets that host fail a moment later. Once the standbys have heard it often enough,
// the move is no excuse any more.
func (c *cluster) failAfterMove(f fault, addr netip.Addr, next *host, after time.Duration, e failure) (end func()) {
	if !c.moveAtOnce(addr, next) {
		return nil
	}
	time.Sleep(after)
	if c.alone.Load() && after >= c.heardWithin(addr) && c.spread()[next.name] == len(c.groupOf(addr)) {
		c.judge.forget()
	} else {
		c.judge.then(f, availability.Handover, nil)
	}
	return c.failOwner(f, next, e)
}

// moveAtOnce asks the owner to move an address, and reports whether it has arrived within a second.
func (c *cluster) moveAtOnce(addr netip.Addr, to *host) bool {
	defer c.written(c.keys.Release(addr.String()), kv.RequestTo(c.ledger.custodyOf(c.lockOf(addr)).holder, to.name))()
	for began := time.Now(); c.ownerOf(addr) != to && time.Since(began) < sec; {
		time.Sleep(10 * ms)
	}
	return c.ownerOf(addr) == to
}

// heardWithin returns how long after a move the first standby has heard the new owner often enough. It begins within a quarter
// of a second.
func (c *cluster) heardWithin(addr netip.Addr) time.Duration {
	const enough = 8
	check := c.vipOf(addr).HostCheck
	return 250*ms + 2*c.nuisances.consulDelay() + time.Duration(min(check.Misses, enough)+2)*(check.Interval+c.net.slowness().Exchange())
}

// successorDead takes the power from a standby, and stops or drains the owner just after.
func successorDead(c *cluster, f fault) func() {
	owner, standby, draw := c.ownerOf(c.addrs[f.addr]), c.at(f), f.rand()
	if owner == standby {
		standby = c.hosts[f.peer]
	}
	if owner == nil {
		return nil
	}
	if c.spread()[standby.name] > 0 { // then it is a dead owner too
		c.judge.then(f, availability.DeadHost, standby)
	}
	boot := c.powerOff(standby)
	time.Sleep(pick(draw, 0, 10*ms, 100*ms))
	f.host = c.indexOf(owner)
	end := pick(draw, terminate, drain)(c, f)
	return func() {
		boot()
		if end != nil {
			end()
		}
	}
}
