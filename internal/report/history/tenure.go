package history

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/state"
)

// longestSkew limits how far indexes overrule clocks. Indexes begin anew when Consul's servers are replaced.
const longestSkew = 10 * time.Minute

// LateClaim is how long after a node's departure its last claim may arrive: Consul may be faster than a full queue.
// The next owner ignores such a claim if the record explains it, and otherwise takes it for a rival's.
const LateClaim = 500 * time.Millisecond

// tenure is a time in which one node has served one address. The zero tenure stands for an unknown past.
type tenure struct {
	node  string
	begin *entry // nil if the journal has dropped it
	end   *entry // nil if the node still serves, or has left no word

	at      time.Time // its place among the tenures of other nodes, unless index tells
	index   uint64    // of the lock at the beginning; 0 if unknown
	standIn bool      // no record has named the node as the owner
	untimed bool      // only a record shows it, which does not say when the node bound the address
}

// precedes reports whether t began before a tenure of another node. Clocks differ, so Consul's order goes first.
func (t *tenure) precedes(o *tenure) bool {
	if t.index != 0 && o.index != 0 && t.index != o.index && t.at.Sub(o.at).Abs() < longestSkew {
		return t.index < o.index
	}
	return t.interrupts(o) || (t.at.Before(o.at) && !o.interrupts(t))
}

// interrupts reports whether t is a stand-in that came and went while the addresses of o's entry were still arriving. An
// entry has the time of its first address, so o seems to have begun before t.
func (t *tenure) interrupts(o *tenure) bool {
	if !t.standIn || t.end == nil || t.end.Rival != "" || t.begin == nil || t.begin.From == o.node || o.begin == nil || o.kept() {
		return false
	}
	arriving := min(time.Duration(len(o.begin.Addresses)-1)*together, longestBatch)
	return t.end.Time.Sub(o.at) < arriving && (o.end == nil || o.end.Time.After(t.end.Time))
}

// tenures are those of one address by node, each node's in the order of its journal.
type tenures map[string][]*tenure

// latest returns the last tenure of a node, or nil.
func (ts tenures) latest(node string) *tenure {
	if own := ts[node]; len(own) > 0 {
		return own[len(own)-1]
	}
	return nil
}

// add takes the next acquisition or departure of a journal.
func (ts tenures) add(e *entry, index uint64) {
	switch t := ts.latest(e.From); {
	case e.Kind != left:
		ts[e.To] = append(ts[e.To], &tenure{node: e.To, begin: e, at: e.Time, index: index, standIn: e.Detail == detailStoodIn})
	case t != nil && t.end == nil:
		t.end = e
		if index != 0 && index < t.index { // a restored snapshot has set the index back, so only the clocks know the order
			t.index = 0
		}
	default:
		ts[e.From] = append(ts[e.From], &tenure{node: e.From, end: e, at: e.Time})
	}
}

// addRecord adds the tenure in the record of a served lock, unless the owner's journal has it. The record and that
// journal have the same clock.
func (ts tenures) addRecord(l state.Lock) {
	r := l.Record
	if r.Moved == nil || r.Since == nil {
		return
	}
	if t := ts.latest(r.Node); t != nil {
		sameHold := r.Since.Sub(t.at) < longestBatch && (t.end == nil || !r.Since.After(t.end.Time))
		if sameHold || (t.standIn && t.end == nil) {
			return
		}
	}
	e := &entry{Kind: acquired, Time: *r.Since, From: r.Moved.From, To: r.Node, Cause: cause.Vacant, Detail: detailVacant}
	switch {
	case r.Moved.Reason == reasonCrashed: // the record does not tell whether the host answered
		e.Cause, e.Detail = cause.Unknown, reasonCrashed
	case e.From != "":
		e.Cause, e.Detail = explain(r.Moved)
	}
	if e.Cause != cause.DeadHost { // the time of a steal begins before the lock
		e.Time = e.Time.Add(time.Duration(r.Moved.Took/1000) * time.Second)
	}
	e.Doubtful = r.Moved.Reason == state.ErrServed.Error() || (e.Cause == cause.Conflict && r.Contested != nil && r.Contested.Tries > 0)
	at := r.Since.Add(time.Second) // the record has whole seconds
	ts[r.Node] = append(ts[r.Node], &tenure{node: r.Node, begin: e, at: at, index: l.Index, untimed: r.Moved.Took == 0})
}

// ordered returns all tenures in the order in which they began, and leaves none in ts.
func (ts tenures) ordered() (all []*tenure) {
	nodes := slices.Sorted(maps.Keys(ts))
	for _, node := range nodes {
		if t := ts[node][0]; t.begin == nil {
			ts.placeBeforeSuccessor(t)
		}
	}
	for {
		var first *tenure
		for _, node := range nodes {
			if own := ts[node]; len(own) > 0 && (first == nil || own[0].precedes(first)) {
				first = own[0]
			}
		}
		if first == nil {
			return all
		}
		all, ts[first.node] = append(all, first), ts[first.node][1:]
	}
}

// placeBeforeSuccessor places a tenure of which only the end is known. That may be later than the successor's
// beginning: an owner that was frozen or cut off learns late that it has lost its lock.
func (ts tenures) placeBeforeSuccessor(t *tenure) {
	var successors []*tenure
	for _, own := range ts {
		for _, o := range own {
			earlierHold := o.doubts(t.node) && t.at.Sub(o.at) > LongestMove // in which the node has bound nothing
			if o.node != t.node && o.begin != nil && o.begin.From == t.node && !earlierHold {
				successors = append(successors, o)
			}
		}
	}
	if len(successors) == 0 {
		return
	}
	nearest := slices.MinFunc(successors, func(a, b *tenure) int {
		return cmp.Or(cmp.Compare(a.at.Sub(t.at).Abs(), b.at.Sub(t.at).Abs()), a.at.Compare(b.at))
	})
	if !t.at.Before(nearest.at) {
		t.at = nearest.at.Add(-time.Nanosecond)
	}
}

// withSurvivors adds a tenure wherever two nodes have served and the later one has left: the earlier one is the
// owner again, although it has bound nothing. server is the owner in the keys, or empty.
func withSurvivors(ordered []*tenure, server string) (all []*tenure) {
	latest := map[string]*tenure{}
	for i, t := range ordered {
		all, latest[t.node] = append(all, t), t
		if t.end == nil {
			continue
		}
		node, last := t.end.Rival, i == len(ordered)-1
		if s := latest[server]; last && node == "" && s != nil && s.end == nil {
			node = server
		}
		s := latest[node]
		if s != nil && s.end != nil && !s.end.Time.After(t.end.Time) {
			if t.end.Time.Sub(s.end.Time) < LateClaim {
				continue
			}
			s = nil // it had left before
		}
		if node == "" || (!last && ordered[i+1].supersedes(t.end, s)) {
			continue
		}
		begin := &entry{Kind: acquired, Time: t.end.Time, From: t.node, To: node, Cause: t.end.Cause, Detail: t.end.Detail, Down: milliseconds(0)}
		survivor := &tenure{node: node, begin: begin}
		if s != nil {
			survivor.end, survivor.standIn, s.end = s.end, s.standIn, nil
		}
		all, latest[node] = append(all, survivor), survivor
	}
	return all
}

// supersedes reports whether t is the next owner after a departure in favor of a rival, so that the rival has not
// served in between. open is the rival's tenure that had not ended by then, or nil.
func (t *tenure) supersedes(departure *entry, open *tenure) bool {
	rivalBinds := t.node == departure.Rival && !t.kept()
	switch {
	case t.at.Before(departure.Time):
		return true
	case t.standsInAfter(departure) && (open == nil || open.end == nil):
		return true
	case open == nil:
		return rivalBinds || t.doubts(departure.Rival)
	case !rivalBinds || t.begin == nil || open.end != nil:
		return false
	}
	// The open tenure has ended without a word. If that was before the departure, the rival was about to bind.
	return t.begin.Doubtful || t.begin.From == "" || t.at.Sub(departure.Time) <= LongestMove+t.begin.Down.Duration()
}

// standsInAfter reports whether t is a stand-in that has seen no other owner since a departure.
func (t *tenure) standsInAfter(departure *entry) bool {
	return t.standIn && t.begin.From == departure.From && t.at.Sub(departure.Time) <= LongestMove+t.begin.Down.Duration()
}

// doubts reports whether t has found a node in the lock that may never have bound the address.
func (t *tenure) doubts(node string) bool {
	return t.begin != nil && t.begin.Doubtful && t.begin.From == node
}

// kept reports whether the node has only got the lock of an address that it served, or a new process for it.
func (t *tenure) kept() bool {
	return t.begin != nil && (t.begin.Detail == detailKept || t.begin.Kind == adopted)
}
