package simulation

import (
	"net/netip"
	"time"
)

// excuseUnheardStandIn grants an excuse to two owners, if nothing could tell the one that has just bound the address of the other one:
// neither the lock's record, nor a signal, nor an answer to a probe. Call it with the network's mutex held.
func (c *cluster) excuseUnheardStandIn(addr netip.Addr, binder, standIn *host) {
	v := c.vipOf(addr)
	if !v.FailoverOnOutage || !c.net.segment.arpless[standIn.kernel.mac] {
		return
	}
	newcomer, old := binder.latest.Load(), standIn.latest.Load()
	stoodIn := standIn.kernel.addresses[addr].added
	dead := old != nil && old.gate.ctx.Err() != nil
	cameLater := newcomer != nil && max(newcomer.began, time.Duration(newcomer.reread.Load())) > stoodIn
	unrecorded := !c.ledger.held(c.lockOf(addr), standIn.name, stoodIn)
	if dead && cameLater && unrecorded {
		c.net.grant(unheardStandIn, grant{host: binder.name, addr: addr, extra: v.DeadMan})()
	}
}
