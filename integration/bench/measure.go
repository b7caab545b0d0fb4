package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// result is the result of one repetition for one peer.
type result struct {
	err   error // it could not be measured, and no other field counts
	owner string

	clients int           // one for each address
	gap     time.Duration // the longest of any client since the failure
	lost    int           // requests in that gap
	open    bool          // the gap had not ended when the repetition ended
	double  time.Duration // with two owners
	leftOn  string        // the host that has lost the clients and still has the address, or ""
	frames  *frameRates   // nil if the peer has shared the ports with others

	next      string        // the host that answered the client then, "" if no other did
	takenOver time.Duration // from the failure to that answer, for the last address
	returned  bool          // the old owner gave the last answer after that

	reaction time.Duration // consul-vip: from a foreign frame until the address was unbound
}

// String returns the result in one line.
func (r result) String() string {
	if r.err != nil {
		return fmt.Sprintf("FAILED: %v", r.err)
	}
	moved := "stays on " + r.owner
	if r.next != "" {
		moved = fmt.Sprintf("from %s to %s after %s ms", r.owner, r.next, ms(r.takenOver))
	}
	if r.returned {
		moved += ", and back"
	}
	text := fmt.Sprintf("%s; longest gap %s ms (%d lost), two owners %s ms", moved, ms(r.gap), r.lost, ms(r.double))
	if r.open {
		text += "; no answer at the end"
	}
	if r.leftOn != "" {
		text += "; the address is still on " + r.leftOn
	}
	if r.frames != nil {
		text += fmt.Sprintf("; up to %d ARP or ND frames a second", r.frames.failure)
	}
	if r.reaction > 0 {
		text += fmt.Sprintf("; unbound after %s ms", ms(r.reaction))
	}
	return text
}

// key is a cell of the tables: a peer and a failure.
type key struct{ peer, scenario string }

func (k key) String() string { return k.peer + "/" + k.scenario }

// results are all repetitions.
type results map[key][]result

// failed counts the repetitions that could not be measured.
func (rs results) failed() int {
	n := 0
	for _, cell := range rs {
		n += len(cell) - len(measured(cell))
	}
	return n
}

// of returns the repetitions of a peer and a failure that could be measured.
func (rs results) of(p peer, scenario string) []result { return measured(rs[key{p.name(), scenario}]) }

// measured returns the repetitions that could be measured.
func measured(cell []result) []result {
	return where(cell, func(r result) bool { return r.err == nil })
}

// where returns the repetitions for which a condition holds.
func where(cell []result, holds func(result) bool) []result {
	return slices.DeleteFunc(slices.Clone(cell), func(r result) bool { return !holds(r) })
}

// longestAfter returns the longest of the gaps that ended after the failure.
func longestAfter(gaps []lab.Gap, failure time.Time) lab.Gap {
	var longest lab.Gap
	for _, g := range gaps {
		if g.To.After(failure) && g.Length() > longest.Length() {
			longest = g
		}
	}
	return longest
}

// doublesAfter counts the questions since the failure that two hosts answered.
func doublesAfter(doubles []lab.Double, failure time.Time) int {
	n := 0
	for _, d := range doubles {
		if !d.At.Before(failure) {
			n++
		}
	}
	return n
}

// median returns the median of at least one value. That of an even number is the mean of
// the two in the middle.
func median[T time.Duration | float64](values []T) T {
	values = slices.Sorted(slices.Values(values))
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// spread returns "median / maximum" of at least one value, or one figure if both read the same.
func spread[T time.Duration | float64](values []T, format func(T) string) string {
	middle, most := format(median(values)), format(slices.Max(values))
	if middle == most {
		return middle
	}
	return middle + " / " + most
}

// spreadOf returns the spread of a value of each repetition, in milliseconds.
func spreadOf(cell []result, value func(result) time.Duration) string {
	return spread(valuesOf(cell, value), ms)
}

func valuesOf(cell []result, value func(result) time.Duration) (values []time.Duration) {
	for _, r := range cell {
		values = append(values, value(r))
	}
	return values
}

func gapOf(r result) time.Duration       { return r.gap }
func doubleOf(r result) time.Duration    { return r.double }
func reactionOf(r result) time.Duration  { return r.reaction }
func takenOverOf(r result) time.Duration { return r.takenOver }

// ms formats a duration in milliseconds, with one decimal below ten and two below one.
func ms(d time.Duration) string {
	value := float64(d) / float64(time.Millisecond)
	switch {
	case value == 0:
		return "0"
	case value < 1:
		return fmt.Sprintf("%.2f", value)
	case value < 10:
		return fmt.Sprintf("%.1f", value)
	}
	return fmt.Sprintf("%.0f", value)
}
