package kv

import (
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// Meaning is what a reason in a member's key means to programs, so that no program has to read the sentence. An error keeps its
// meaning when it is wrapped. A reason that is only shown to people has the zero Meaning.
type Meaning struct {
	Kind Kind `json:"kind"`
	// Check is the name of a required check; it is empty for the service of a pool. Result is what the check has found, for people.
	Check  string `json:"check,omitempty"`
	Result string `json:"result,omitempty"`
	// Declined says that the service has answered no, as a database's replica does.
	Declined bool `json:"declined,omitempty"`
	// DeclinedBy says how it has answered: [ByHTTP] or [ByProgram]. Members up to 0.17.0 leave it empty.
	DeclinedBy string `json:"declined_by,omitempty"`
	Interface  string `json:"interface,omitempty"`
	MAC        string `json:"mac,omitempty"`
	// GaveUp, with [UnattachedEarlier], is when the member's last turn ended, in Unix seconds by its own clock. Of the members
	// with such a warning, the one that gave up first gets the next turn.
	GaveUp int64 `json:"gave_up,omitempty"`
}

// The values of [Meaning].DeclinedBy.
const (
	ByHTTP    = "http"    // the status 503, which only a running service can send
	ByProgram = "program" // an exit code, which is also how a script reports a dead service
)

// Kind is the kind of a [Meaning]. Members of other releases read it, so a value never changes.
type Kind string

// The kinds.
const (
	NotPassing   Kind = "not-passing"   // Check has failed, or has a warning
	NoResult     Kind = "no-result"     // Check has not run yet
	NoInterface  Kind = "no-interface"  // the host has no interface for the address
	OtherProgram Kind = "other-program" // another program has bound the address to Interface
	Stranger     Kind = "stranger"      // the machine with MAC answers for the address, and blocks the takeover
	BacksOff     Kind = "backs-off"     // an attempt at the address has failed, and the host will try again
	Unattached   Kind = "unattached"    // the hook that attaches the address has failed for a whole turn
	// UnattachedEarlier follows Unattached once the lock has left. Preempt still avoids the host, but a holder with another warning
	// hands it the lock.
	UnattachedEarlier Kind = "unattached-earlier"
)

// IsUnattached reports whether k is Unattached or UnattachedEarlier.
func (k Kind) IsUnattached() bool { return k == Unattached || k == UnattachedEarlier }

// Wrap gives err the meaning m, and keeps its text. err must not be nil.
func (m Meaning) Wrap(err error) error {
	// Clean the texts as parsing will clean them. Otherwise the key in Consul would always seem to differ, and the member would
	// rewrite it for ever.
	m.Check = printable.Line(m.Check)
	m.Result = printable.Line(m.Result)
	m.Interface = printable.Line(m.Interface)
	return cause.Tag(err, m)
}

// MeaningOf returns the meaning of err, which may be nil.
func MeaningOf(err error) Meaning { return cause.TagOf[Meaning](err) }

// IneligibleMeans returns the meaning of [State.WhyIneligible].
func (s *State) IneligibleMeans(name, node string) Meaning {
	return s.Members[node].Meanings[s.WhyIneligible(name, node)]
}

// UnfitMeans returns the meaning of [State.WhyUnfit].
func (s *State) UnfitMeans(name, node string) Meaning {
	return s.Members[node].Meanings[s.WhyUnfit(name, node)]
}

// WarningMeans returns the meaning of [State.WhyWarning].
func (s *State) WarningMeans(name, node string) Meaning {
	return s.Members[node].Meanings[s.WhyWarning(name, node)]
}

// FailingMeans returns the meaning of [State.WhyFailing].
func (s *State) FailingMeans(name string) Meaning {
	_, owner := s.Owner(name)
	return s.Members[owner].Meanings[s.WhyFailing(name)]
}
