package simulation

import (
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// successorFaults hand addresses over to a member that Consul does not know to be dead yet.
var successorFaults = []kind{
	{name: "successor dead", weight: 5, shortest: 5 * sec, longest: 15 * sec, begin: successorDead, machine: true},
}

// takenBackWithin is the longest gap when an owner takes a lock back from a dead successor: the ranking delays, a
// proof by silence and its repetitions. Consul would need 5 s and more.
const takenBackWithin = 1500 * time.Millisecond

// successorDead takes the power from a standby, and stops or drains the owner just after. Without another fault,
// none of the owner's addresses has a long gap.
func successorDead(c *cluster, f fault) func() {
	alone := len(c.rounds[len(c.rounds)-1]) == 1
	if alone {
		time.Sleep(c.feltFor())
	}
	owner, standby, draw := c.ownerOf(c.addrs[f.addr]), c.at(f), f.rand()
	if owner == standby {
		standby = c.hosts[f.peer]
	}
	if owner == nil {
		return nil
	}
	gaps := map[netip.Addr]func() time.Duration{}
	for _, v := range c.base.VIPs {
		if alone && !c.contested() && v.Takeover != config.TakeoverStrict && c.ownerOf(v.Addr()) == owner {
			gaps[v.Addr()] = c.watchGap(v.Addr())
		}
	}
	boot := c.powerOff(standby)
	time.Sleep(pick(draw, 0, 10*ms, 100*ms))
	f.host = c.indexOf(owner)
	end := pick(draw, terminate, drain)(c, f)
	return func() {
		for addr, gap := range gaps {
			if gap() > takenBackWithin+c.capDelay() {
				c.violate("%s had no owner for %s, because %s was dead when %s gave it away", addr, gap(), standby.name, owner.name)
			}
		}
		boot()
		if end != nil {
			end()
		}
	}
}
