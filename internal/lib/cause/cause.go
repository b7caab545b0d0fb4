// Package cause names why an address leaves its owner.
//
// An error gets its cause where it is created, and keeps it when it is wrapped. From there the cause reaches the
// lock's record and the history, so that no reader has to interpret a text.
package cause

import (
	"cmp"
	"fmt"
)

// Cause is why an address changed its owner. Records and journals store it, so a value never changes.
type Cause string

// The causes. "consul-vip help history" explains them.
const (
	Requested   Cause = "requested"
	Drain       Cause = "drain"
	Stop        Cause = "stop"
	Restart     Cause = "restart"
	DeadProcess Cause = "dead-process"
	DeadHost    Cause = "dead-host"
	LostLink    Cause = "lost-link"
	FailedCheck Cause = "failed-check"
	Warning     Cause = "warning"
	ServiceLeft Cause = "service-left"
	Conflict    Cause = "conflict"
	RemovedLock Cause = "removed-lock"
	Outage      Cause = "outage"
	Ranking     Cause = "ranking"
	Reload      Cause = "reload"
	Failure     Cause = "failure"
	Vacant      Cause = "vacant"
	Unknown     Cause = "unknown"
)

// Planned reports whether an operator, a deployment or the configuration has wanted the move.
func (c Cause) Planned() bool {
	return c == Requested || c == Drain || c == Stop || c == Restart || c == ServiceLeft || c == Ranking || c == Reload || c == Vacant
}

// Errorf is [fmt.Errorf] for an error with the cause c, which hides the causes of the errors that it wraps.
func (c Cause) Errorf(format string, args ...any) error { return c.Wrap(fmt.Errorf(format, args...)) }

// Wrap gives err the cause c, and keeps its text. err must not be nil.
func (c Cause) Wrap(err error) error { return Tag(err, c) }

// Default is Wrap, unless err has a cause already.
func (c Cause) Default(err error) error { return cmp.Or(Of(err), c).Wrap(err) }

// Of returns the cause of err, or an empty one.
func Of(err error) Cause { return TagOf[Cause](err) }
