package simulation

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// successorFaults hand addresses over to a member that Consul does not know to be dead yet.
var successorFaults = []kind{
	{name: "successor dead", weight: 5, shortest: 5 * sec, longest: 15 * sec, begin: successorDead, cause: availability.TakeBack, machine: true},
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
