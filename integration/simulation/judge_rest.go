package simulation

import (
	"fmt"
	"net/netip"
)

// movesToRest is how often an address may move after the last fault has begun or ended, besides one round of the hosts.
const movesToRest = 3

// judgeRest demands that an address comes to rest: once no fault begins or ends, the moves stop. A move that has a cause of its
// own, such as a warning, counts too, or an address could circle for ever.
func (j *judge) judgeRest(addr netip.Addr, a *judged, moves int) error {
	a.restless += moves
	if len(j.waivers(addr)) > 0 { // each lost frame or request is a new fault
		a.restless = 0
	}
	if a.restless > len(j.c.hosts)+movesToRest {
		return fmt.Errorf("does not come to rest: it has moved %d times since the last fault began or ended", a.restless)
	}
	return nil
}
