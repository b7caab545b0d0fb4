package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/report/status"
)

const (
	// shownEvents limits the listed events and transitions.
	shownEvents = 20
	// shownChecks is how many checks are listed, those that fail first.
	shownChecks = 100
	// shownTags is how many ignored tags are listed above the addresses.
	shownTags = 5
)

// section is a part of the page other than a row. name is that of its template and its element.
type section struct {
	name string
	data any
}

// sectionsOf lists the sections, always in the same order.
func sectionsOf(v *View, rows []row, now time.Time) []section {
	l := v.Local
	events := firstOf(v.Events, shownEvents)
	drawn := events.Shown
	if v.TooLong {
		drawn = nil
	}
	transitions := slices.Clone(l.Transitions[max(len(l.Transitions)-shownEvents, 0):])
	slices.Reverse(transitions)
	return []section{
		{"agent", agent{l.Node, l.Version, l.Prefix, l.Started}},
		{"now", presentOf(l, now)},
		{"warnings", warningsOf(l)},
		{"summary", summaryOf(rows, outdated(l))},
		{"timeline", timelineOf(drawn, l.Consul, now)},
		{"moves", moves{events, v.Unread}},
		{"transitions", transitions},
		{"checks", failingFirst(l.Checks, func(c status.Check) bool { return c.Fit })},
		{"hosts", failingFirst(l.HostChecks, func(h status.HostCheck) bool { return h.State != status.HostDead })},
	}
}

// moves are the last events.
type moves struct {
	list[history.Event]
	Unread string
}

// agent is what does not change while an agent runs.
type agent struct {
	Node, Version, Prefix string
	Started               time.Time
}

// present is what changes every second.
type present struct {
	Time    time.Time
	Consul  string
	Answers bool
	Session bool
	Hold    *time.Duration // for how long addresses may be held without another answer
	Kept    int            // addresses that this host serves without their locks
	// Outlasting counts the addresses for which Hold does not apply, and Releasing the others.
	Outlasting, Releasing int
}

func presentOf(l *status.Snapshot, now time.Time) present {
	c := l.Consul
	p := present{Time: now.Truncate(time.Second), Answers: c.Answers, Session: c.Session != "", Kept: l.Kept(), Outlasting: l.Outlasting()}
	p.Releasing = len(l.Addresses) - p.Outlasting
	switch {
	case c.Answers:
		p.Consul = "answers"
	case c.FailingSince != nil:
		p.Consul = "no answer for " + seconds(now.Sub(*c.FailingSince))
	default:
		p.Consul = "no answer yet"
	}
	if c.HoldLeft != nil && p.Session {
		left := c.HoldLeft.Duration().Truncate(time.Second)
		p.Hold = &left
	}
	return p
}

// warning is what people should know before they read the rest.
type warning struct {
	Title, Text string
	Since       time.Time // zero if unknown
}

// warningsOf lists the warnings. Their texts do not count seconds, because screen readers read
// them again whenever they change.
func warningsOf(l *status.Snapshot) (list []warning) {
	if c := l.Consul; !c.Answers && c.FailingSince != nil {
		list = append(list, warning{"Consul does not answer", c.Error, *c.FailingSince})
		if c.LastContact != nil {
			list[0].Text += ". The addresses are shown as they were then."
		}
	}
	if l.ReloadFailed != "" {
		list = append(list, warning{Title: "The latest change of the configuration was not taken up", Text: l.ReloadFailed})
	}
	if len(l.Stuck) > 0 {
		list = append(list, warning{Title: "Parts of the agent are stuck", Text: strings.Join(l.Stuck, ", ")})
	}
	if l.SaveFailed != "" {
		list = append(list, warning{Title: "The state cannot be saved in data_dir", Text: l.SaveFailed})
	}
	for _, u := range l.Unreachable {
		list = append(list, warning{Title: "An address is unreachable", Text: u.String()})
	}
	for _, p := range l.DroppedProbes {
		list = append(list, warning{Title: "The network drops probes", Text: p.Fault() + ": " + p.Cost()})
	}
	tags := firstOf(l.IgnoredTags, shownTags)
	for _, i := range tags.Shown {
		list = append(list, warning{Title: "A tag is ignored", Text: fmt.Sprintf("%s of the service %s: %s", i.Tag, i.Service, i.Reason)})
	}
	if tags.More > 0 {
		list = append(list, warning{Title: "More tags are ignored", Text: fmt.Sprintf("%d, which consul-vip status -local lists", tags.More)})
	}
	return list
}

// outdated reports whether the keys may have changed unseen.
func outdated(l *status.Snapshot) bool { return l.Consul.FailingSince != nil }

// summary counts the addresses.
type summary struct {
	Addresses, Problems int
	Outdated            bool         // the states are those of Consul's last answer
	States              []stateCount // the most frequent first
}

type stateCount struct {
	State string
	Count int
}

func summaryOf(rows []row, outdated bool) summary {
	s := summary{Addresses: len(rows), Outdated: outdated}
	counts := map[string]int{}
	for _, r := range rows {
		counts[r.State]++
		if r.Problem {
			s.Problems++
		}
	}
	for state, n := range counts {
		s.States = append(s.States, stateCount{state, n})
	}
	slices.SortFunc(s.States, func(a, b stateCount) int { return cmp.Or(b.Count-a.Count, cmp.Compare(a.State, b.State)) })
	return s
}

// list is the first part of a long list.
type list[T any] struct {
	Shown []T
	More  int // that are not shown
}

func firstOf[T any](all []T, n int) list[T] {
	n = min(n, len(all))
	return list[T]{all[:n], len(all) - n}
}

// failingFirst lists the failing checks before the others.
func failingFirst[T any](checks []T, well func(T) bool) list[T] {
	rank := func(c T) int {
		if well(c) {
			return 1
		}
		return 0
	}
	return firstOf(slices.SortedStableFunc(slices.Values(checks), func(a, b T) int { return rank(a) - rank(b) }), shownChecks)
}
