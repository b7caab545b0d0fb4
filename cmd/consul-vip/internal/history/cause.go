package history

import (
	"cmp"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// Cause is why an address changed its owner.
type Cause string

// The causes. docs/history.md explains them.
const (
	Requested   Cause = "requested"
	Drain       Cause = "drain"
	Stop        Cause = "stop"
	DeadProcess Cause = "dead-process"
	DeadHost    Cause = "dead-host"
	LostLink    Cause = "lost-link"
	FailedCheck Cause = "failed-check"
	ServiceLeft Cause = "service-left"
	Conflict    Cause = "conflict"
	RemovedLock Cause = "removed-lock"
	Outage      Cause = "outage"
	Ranking     Cause = "ranking"
	Reload      Cause = "reload"
	Vacant      Cause = "vacant"
	Unknown     Cause = "unknown"
)

// Planned reports whether an operator or the configuration has wanted the move.
func (c Cause) Planned() bool {
	return c == Requested || c == Drain || c == Stop || c == Ranking || c == Reload || c == Vacant
}

// Reasons that need more than their text.
const (
	reasonCrashed = "stopped without releasing it"
	reasonUnfit   = "the service is not fit"

	detailCrashed   = "its session ended while its host still answered: the process died, hung or lost its Consul agent"
	detailRestarted = "this host's previous process ended without releasing it"
	detailSilent    = "its host did not answer"
	detailSession   = "its session was destroyed, or the lock was taken off it"
)

// reasons has the beginning of each reason for which an owner leaves. They are texts, not errors, because
// the successor reads them in the record, where any version may have written them. detail replaces the reason.
var reasons = []struct {
	begins string
	cause  Cause
	detail string
}{
	{"pinned to that node", Requested, "moved with a pin"},
	{"pinned to", Requested, ""},
	{"move requested", Requested, ""},
	{"release requested", Requested, ""},
	{"this node is drained", Drain, "the node is drained"},
	{"stopped by signal", Stop, ""},
	{reasonCrashed, DeadProcess, detailCrashed},
	{"stopped during the handover", DeadProcess, ""},
	{detailSilent, DeadHost, ""},
	{"taken over by", DeadHost, detailSilent},
	{"its successor", DeadHost, ""},
	{"the link is down", LostLink, ""},
	{"it hears neither", LostLink, ""},
	{"the interface is gone", LostLink, ""},
	{"no such interface", LostLink, ""},
	{"its interface is now", LostLink, ""},
	{reasonUnfit, FailedCheck, ""},
	{"check ", FailedCheck, ""},
	{"its service is not healthy", FailedCheck, ""},
	{"its service has left", ServiceLeft, ""},
	{"address conflict", Conflict, ""},
	{"address lost", Conflict, ""},
	{"session lost: no renewal", Outage, ""},
	{"lock lost: its key was not seen", Outage, ""},
	{"kept through an outage", Outage, ""},
	{"session lost: no such session", RemovedLock, detailSession},
	{"lock lost: its key has no session", RemovedLock, detailSession},
	{"session lost", RemovedLock, ""},
	{"lock lost", RemovedLock, ""},
	{"its key was deleted", RemovedLock, ""},
	{"a member that has the lock is ready", RemovedLock, ""},
	{"a better placed member", Ranking, ""},
	{"its group gathers", Ranking, ""},
	{"that node can serve more", Ranking, ""},
	{"removed from the configuration", Reload, ""},
	{"it is now for another service", Reload, ""},
	{"its interface, bind or prefix length", Reload, ""},
	{"the address is in", Reload, ""},
}

// howItLeft matches what precedes the reason in the end of a hold.
var howItLeft = regexp.MustCompile(`^(transferred to \S+|transfer to \S+ not confirmed by Consul|released): `)

// classify returns the cause for a reason, and the detail.
func classify(reason string) (Cause, string) {
	reason = howItLeft.ReplaceAllString(reason, "")
	for _, r := range reasons {
		if strings.HasPrefix(reason, r.begins) {
			return r.cause, cmp.Or(r.detail, reason)
		}
	}
	if strings.Contains(reason, "bound by another program") {
		return Conflict, reason
	}
	return Unknown, cmp.Or(reason, "no member knows why")
}

// Departure is what an owner knows when it has unbound an address.
type Departure struct {
	Addr   netip.Addr
	Reason string
	To     string // the successor, if the lock was transferred
	Unfit  error  // why this host is not fit for the address, or nil

	LinkDown bool
	Paused   bool // the process has not run for a while since it last saw its lock
	Outage   bool // Consul has not answered lately
}

// cause prefers what happened to this host over how it learned that its lock was gone.
func (d Departure) cause() (Cause, string) {
	cause, detail := classify(d.Reason)
	lost := cause == RemovedLock || cause == Outage
	switch {
	case detail == reasonUnfit && d.Unfit != nil:
		cause, detail = classify(d.Unfit.Error())
		if cause == Unknown {
			cause = FailedCheck
		}
	case d.LinkDown && (lost || cause == DeadHost):
		return LostLink, "the link is down"
	case d.Paused && lost:
		return DeadProcess, "the process was frozen until its session had ended"
	case d.Outage && cause == RemovedLock:
		return Outage, "its session ended while Consul did not answer"
	case d.Outage && cause == Unknown:
		cause = Outage
	}
	return cause, detail
}

// Acquisition is what an owner knows when it has bound an address.
type Acquisition struct {
	Addr     netip.Addr
	Previous state.Record // that it found in the lock
	Silent   bool         // the previous owner's host did not answer
	Resumed  bool         // this host has kept the address through an outage
	// DownSince is when the previous owner last had the address, as far as the wire shows. It is zero if unknown.
	DownSince time.Time
}

// entry returns what the acquisition by a node has in common with others.
func (a Acquisition) entry(node string) likeness {
	moved := a.Previous.MovedFrom("", 0)
	switch {
	case a.Resumed:
		return likeness{acquired, node, node, Outage, "kept through an outage of Consul"}
	case moved == nil:
		return likeness{acquired, "", node, Vacant, "it had no owner"}
	}
	cause, detail := classify(moved.Reason)
	switch {
	case cause == DeadProcess && moved.From == node: // no host answers its own probes
		detail = detailRestarted
	case cause == DeadProcess && a.Silent:
		cause, detail = DeadHost, detailSilent
	}
	return likeness{acquired, moved.From, node, cause, detail}
}

// down returns how long the address has been down at the time now, or nil.
func (a Acquisition) down(now time.Time) *Milliseconds {
	var down *Milliseconds
	if !a.DownSince.IsZero() {
		down = milliseconds(now.Sub(a.DownSince))
	}
	switch at := a.Previous.At; {
	case a.Resumed:
		return milliseconds(0)
	case at != nil: // in whole seconds, rounded down
		return longer(down, milliseconds(now.Sub(*at)-time.Second))
	}
	return down
}
