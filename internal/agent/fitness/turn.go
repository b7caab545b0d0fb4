package fitness

import (
	"slices"
	"time"
)

const (
	// A turn ends with a failure of the hook, so that no run is cut short. It has at least turnFailures, so that a hook that runs
	// into its timeout is tried again, and lasts at least shortTurn, so that a short outage of the provider moves nothing.
	turnFailures = 3
	shortTurn    = 15 * time.Second
	// After shortTurns in a row, a host's turn lasts longTurn. Each turn begins with quick retries and runs the hooks of a move, so a
	// revoked token would otherwise use up the provider's rate limit.
	shortTurns = 10
	longTurn   = 5 * time.Minute
	// memoryTime is how long a host that has given up ranks behind the hosts that have not. It keeps preempt from taking a working
	// address to a host that cannot attach it.
	memoryTime = time.Hour
)

// unit is a group, or an address that is in no group. It decides when this host's turn at attaching the addresses is over.
type unit struct {
	name    string
	claims  []*claim
	past    past
	warning error       // the latest result of currentWarning
	forget  *time.Timer // ends past after memoryTime
}

// claim is one address of a unit.
type claim struct {
	unit    *unit
	unbound bool  // the address has bind = false
	hold    *hold // nil unless the address has bind = false, and this host holds its lock
}

// past is what a host remembers of the turns that it has given up since its hook last succeeded.
type past struct {
	turns   int
	at      time.Time // when the latest turn ended
	warning error
}

// hold has the runs of the attaching hook in one hold of a lock. An address without such a hook has no runs.
type hold struct {
	inPlace  bool // see [Tracker.Holds]
	attached bool // the latest run has succeeded

	failures        int       // in a row
	since, failedAt time.Time // since when the address is not attached, and when the latest run failed
	err, overdue    error     // why the latest run failed, as it is and with the kind kv.Unattached
}

func (h *hold) fail(err error, now time.Time) {
	if h.attached {
		h.since = now
	}
	h.attached = false
	h.failures++
	h.failedAt = now
	h.err = err
	h.overdue = unattached(err)
}

// failedFor reports whether the hook has failed for a whole turn of some length.
func (h *hold) failedFor(turn time.Duration) bool {
	return !h.inPlace && h.failures >= turnFailures && h.failedAt.Sub(h.since) >= turn
}

// failing returns why the latest run of the hook has failed, or nil. After a short turn the error has the kind kv.Unattached, which
// tells the commands to stop waiting, even if the address stays for a long turn or for its group.
func (c *claim) failing() error {
	switch {
	case c.hold == nil:
		return nil
	case c.hold.failedFor(shortTurn):
		return c.hold.overdue
	}
	return c.hold.err
}

// succeed records that the hook has attached an address. It resets the failure counts of the unit's other addresses, and reports
// whether any of them had failures.
//
// The counts are reset because a provider may refuse one address while it attaches another to the same host. The commands then wait
// for as long as the group makes progress.
func (u *unit) succeed(h *hold) (concernsFailing bool) {
	if h.attached { // another hook of the event is being retried
		return false
	}
	*h = hold{inPlace: h.inPlace, attached: true}
	u.past = past{}
	for _, c := range u.claims {
		if c.hold != nil && c.hold.failures > 0 {
			c.hold.failures = 0
			concernsFailing = true
		}
	}
	return concernsFailing
}

// givenUp returns why this host gives up, or nil. It gives up when each unbound address that it holds has failed for the whole turn.
func (u *unit) givenUp() (why error) {
	turn := shortTurn
	if u.past.turns >= shortTurns {
		turn = longTurn
	}
	for _, c := range u.claims {
		switch {
		case c.hold == nil:
		case !c.hold.failedFor(turn):
			return nil
		default:
			why = c.hold.overdue
		}
	}
	return why
}

// holdsAny reports whether this host holds the lock of one of the unit's unbound addresses.
func (u *unit) holdsAny() bool {
	return slices.ContainsFunc(u.claims, func(c *claim) bool { return c.hold != nil })
}

// release ends the hold of an address. The turn ends with the last hold. A turn that has been cut short, as by an operator, says
// nothing about the hook, and leaves the past as it is.
func (u *unit) release(c *claim, now time.Time) {
	why := u.givenUp()
	c.hold = nil
	if why != nil && !u.holdsAny() {
		u.past = past{turns: u.past.turns + 1, at: now, warning: unattachedEarlier(why, now)}
	}
}

// currentWarning returns why other hosts should go first, or nil. While this host holds an unbound address, its past is no such
// reason, or the lock would leave again before the hook has run.
func (u *unit) currentWarning() error {
	if u.holdsAny() {
		return u.givenUp()
	}
	return u.past.warning
}
