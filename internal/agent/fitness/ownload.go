package fitness

import "time"

const (
	// calmTime is how long the required checks must pass on the owner to show that the service behind the address bears the load of
	// the address's clients.
	calmTime = time.Minute
	// roundTime is how soon an address that this host gave up for a warning must come back, to count as having gone from host to
	// host because its load causes a warning on each. The time is enough for ten other hosts.
	roundTime = 10 * calmTime
)

// ownLoad tells a warning that the address's own load causes from a warning that means a dead service. A warning from the load
// follows the address from host to host, so handing the address on would never end. A host is therefore busy, and keeps the address,
// if it gave the address up for an early warning, got it back for another host's warning, and has an early warning again.
//
// A warning is early if it begins before the checks have passed for calmTime with the address. A later warning has another cause,
// such as a restart.
type ownLoad struct {
	leftAt   time.Time // when this host gave the address up for an early warning; zero if it left for another reason
	sentBack bool      // the address has returned for another host's warning, and every warning here since then was early
	warns    bool      // the latest result of the checks has a warning
	early    bool      // the latest warning of this ownership is early
	passing  time.Time // since when the service has had the address and no warning
}

// busy reports whether the service has a warning that is no reason to move the address.
func (l *ownLoad) busy() bool { return l.sentBack && l.warns }

// arrived notes that this host has got the address, and whether the previous owner gave it up for a warning.
func (l *ownLoad) arrived(forWarning bool, now time.Time) {
	l.sentBack = forWarning && now.Sub(l.leftAt) < roundTime
	l.early = l.warns
	l.passing = now
}

// inherited notes that this host was busy (see [ownLoad]) when the previous process ended. Otherwise a restart would make the
// address go from host to host for its warning again.
func (l *ownLoad) inherited(now time.Time) {
	l.sentBack = true
	l.passing = now
}

// left notes that this host has given the address up, and whether a warning was the reason.
func (l *ownLoad) left(forWarning bool, now time.Time) {
	forLoad := forWarning && l.early
	*l = ownLoad{warns: l.warns}
	if forLoad {
		l.leftAt = now
	}
}

// checked notes whether the latest result of the checks has a warning.
func (l *ownLoad) checked(warns bool, now time.Time) {
	switch {
	case warns && !l.warns:
		l.early = now.Sub(l.passing) < calmTime
		l.sentBack = l.sentBack && l.early
	case !warns && l.warns:
		l.passing = now
	}
	l.warns = warns
}
