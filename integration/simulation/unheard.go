package simulation

import (
	"slices"
	"time"
)

// excuseUnheardStandIn grants an excuse to two owners, if nothing could tell the one that has just bound the address of the other one:
// neither the lock's record, nor a signal, nor an answer to a probe. Call it with the network's mutex held.
func (c *cluster) excuseUnheardStandIn(o *overlap) {
	if len(o.owners) != 2 || !slices.Contains(c.addrs, o.addr) {
		return
	}
	for i, k := range o.owners {
		standIn := o.owners[1-i]
		if k.addresses[o.addr].added != o.since || !c.net.segment.arpless[standIn.mac] {
			continue
		}
		newcomer, old := c.named(k.name).latest.Load(), c.named(standIn.name).latest.Load()
		bound, v := standIn.addresses[o.addr], c.vipOf(o.addr)
		dead := old != nil && old.gate.ctx.Err() != nil
		cameLater := newcomer != nil && max(newcomer.began, time.Duration(newcomer.reread.Load())) > bound.added
		unrecorded := !c.ledger.held(c.lockOf(o.addr), standIn.name, bound.added)
		if v.FailoverOnOutage && dead && cameLater && unrecorded {
			c.net.grant(unheardStandIn, grant{host: k.name, addr: o.addr, extra: v.DeadMan})()
		}
	}
}
