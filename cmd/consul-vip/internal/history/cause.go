package history

import (
	"cmp"
	"errors"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/lease/state"
)

// Reasons that need more than their text.
const (
	reasonCrashed = "stopped without releasing it"

	detailCrashed   = "its session ended while its host still answered: the process died, hung or lost its Consul agent"
	detailRestarted = "this host's previous process ended without releasing it"
	detailSilent    = "its host did not answer"
	detailSession   = "its session was destroyed, or the lock was taken off it"
)

// olderReasons has the beginnings of the reasons in records without a cause, which versions up to 0.4.0 write.
var olderReasons = map[cause.Cause][]string{
	cause.Requested:   {"pinned to", "move requested", "release requested"},
	cause.Drain:       {"this node is drained"},
	cause.Stop:        {"stopped by signal"},
	cause.DeadProcess: {reasonCrashed, "stopped during the handover"},
	cause.DeadHost:    {detailSilent, "taken over by", "its successor"},
	cause.LostLink:    {"the link is down", "it hears neither", "the interface is gone", "no such interface", "its interface is now"},
	cause.FailedCheck: {"the service is not fit", "check ", "its service is not healthy"},
	cause.ServiceLeft: {"its service has left"},
	cause.Conflict:    {"address conflict", "address lost"},
	cause.Outage:      {"session lost: no renewal", "lock lost: its key was not seen", "kept through an outage"},
	cause.RemovedLock: {"session lost", "lock lost", "its key was deleted", "a member that has the lock is ready"},
	cause.Ranking:     {"a better placed member", "its group gathers", "that node can serve more"},
	cause.Reload:      {"removed from the configuration", "it is now for another service", "its interface, bind or prefix length", "the address is in"},
}

// olderCause returns the cause of the longest beginning that a reason has.
func olderCause(reason string) cause.Cause {
	found, longest := cause.Unknown, 0
	if strings.Contains(reason, "bound by another program") {
		found = cause.Conflict
	}
	for c, beginnings := range olderReasons {
		for _, begins := range beginnings {
			if len(begins) > longest && strings.HasPrefix(reason, begins) {
				found, longest = c, len(begins)
			}
		}
	}
	return found
}

// rewordings replace the reasons that make sense only in their owner's log, by their beginnings.
var rewordings = map[string]string{
	state.ErrPinned.Error():             "moved with a pin",
	state.ErrDrained.Error():            "the node is drained",
	reasonCrashed:                       detailCrashed,
	"taken over by":                     detailSilent,
	"session lost: no such session":     detailSession,
	"lock lost: its key has no session": detailSession,
}

// howItLeft matches what precedes the reason in the end of a hold.
var howItLeft = regexp.MustCompile(`^(transferred to \S+|transfer to \S+ not confirmed by Consul|released): `)

// detailOf returns the detail of an event for a reason.
func detailOf(reason string) string {
	reason = howItLeft.ReplaceAllString(reason, "")
	for begins, detail := range rewordings {
		if strings.HasPrefix(reason, begins) {
			return detail
		}
	}
	return cmp.Or(reason, "no member knows why")
}

// explain returns the cause and the detail of a move in a record.
func explain(m *state.Moved) (cause.Cause, string) {
	return cmp.Or(cause.Cause(m.Cause), olderCause(howItLeft.ReplaceAllString(m.Reason, ""))), detailOf(m.Reason)
}

// Departure is what an owner knows when it has unbound an address.
type Departure struct {
	Addr   netip.Addr
	Reason error
	To     string // the successor, if the lock was transferred
	Unfit  error  // why this host is not fit for the address, or nil

	LinkDown bool
	Paused   bool // the process has not run for a while since it last saw its lock
	Outage   bool // Consul has not answered lately
}

// explain prefers what happened to this host over how it learned that its lock was gone.
func (d Departure) explain() (cause.Cause, string) {
	if errors.Is(d.Reason, state.ErrUnfit) && d.Unfit != nil {
		d.Reason = d.Unfit
	}
	why := cmp.Or(cause.Of(d.Reason), cause.Unknown)
	lost := why == cause.RemovedLock || why == cause.Outage
	switch {
	case d.LinkDown && (lost || why == cause.DeadHost):
		return cause.LostLink, "the link is down"
	case d.Paused && lost:
		return cause.DeadProcess, "the process was frozen until its session had ended"
	case d.Outage && why == cause.RemovedLock:
		return cause.Outage, "its session ended while Consul did not answer"
	}
	return why, detailOf(printable.Error(d.Reason))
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
		return likeness{acquired, node, node, cause.Outage, "kept through an outage of Consul"}
	case moved == nil:
		return likeness{acquired, "", node, cause.Vacant, "it had no owner"}
	}
	why, detail := explain(moved)
	switch {
	case why == cause.DeadProcess && moved.From == node: // no host answers its own probes
		detail = detailRestarted
	case why == cause.DeadProcess && a.Silent:
		why, detail = cause.DeadHost, detailSilent
	}
	return likeness{acquired, moved.From, node, why, detail}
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
