package simulation

import (
	"fmt"
	"net/netip"
	"time"
)

// shortTurn is how long a host tries to attach an address, if its hook fails at once.
const shortTurn = 15 * sec

// turns is what the judge remembers of an address that a hook attaches.
type turns struct {
	holder    *host
	owedSince time.Duration // since when a host could attach the address, and no fault has begun or ended
}

// attachWithin is how long an address may be unattached although a host could attach it: a turn of each host, after the cluster has
// settled. Other hooks make a turn longer, because they run between the retries and at the handover.
func (c *cluster) attachWithin() time.Duration {
	return c.settleLimit() + time.Duration(len(c.allHosts()))*(shortTurn+4*c.hookTimeout())
}

// judgeTurns demands that an address in a cloud reaches a host that can attach it. No kernel shows the moves of such an address, so
// it returns how often the lock has moved, for the judge of rest. A move does not count while no host can attach the address.
func (j *judge) judgeTurns(addr netip.Addr, a *judged) (moves int, err error) {
	c, now := j.c, j.c.log.elapsed()
	if !c.inCloud(addr) {
		a.turns = turns{owedSince: now}
		return 0, nil
	}
	possible := c.anyCanAttach(addr)
	if holder := c.holderOf(addr); holder != nil && holder != a.turns.holder {
		if a.turns.holder != nil && !c.excusedBy(hostsTakeTurns, addr, !possible) {
			moves = 1
		}
		a.turns.holder = holder
	}
	if !possible || c.attachedHost(addr) != nil || len(j.waivers(addr)) > 0 {
		a.turns.owedSince = now
	}
	if waited := now - a.turns.owedSince; waited > c.attachWithin() {
		return 0, fmt.Errorf("is not attached, although a host has been able to attach it for %s", waited)
	}
	return moves, nil
}
