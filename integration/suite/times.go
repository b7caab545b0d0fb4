package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"
)

// slowestShown is how many tests the summary names for their time.
const slowestShown = 10

// timing is how long a phase or a test took.
type timing struct {
	name string
	took time.Duration
}

// times say where the time of a run went.
type times struct {
	phases []timing // in the order of their ends
	tests  []timing
}

func (t *times) print(out io.Writer) {
	slices.SortStableFunc(t.tests, func(a, b timing) int { return cmp.Compare(b.took, a.took) })
	printTimings(out, "slowest tests:", t.tests[:min(len(t.tests), slowestShown)])
	printTimings(out, "phases:", t.phases)
}

func printTimings(out io.Writer, heading string, timings []timing) {
	fmt.Fprintln(out, heading)
	for _, t := range timings {
		fmt.Fprintf(out, "%8v  %s\n", t.took.Round(time.Second), t.name)
	}
}
