package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// wait is the time from a cause until an address was served, beside its bound.
type wait struct{ took, bound time.Duration }

func (w wait) share() float64 { return w.took.Seconds() / w.bound.Seconds() }

// worstWaits has for each cause the wait that came closest to its bound.
type worstWaits map[availability.Cause]wait

// note notes that an address is still down.
func (ws worstWaits) note(now time.Duration, j *availability.Judge) {
	cause, at, bound := j.Excused()
	w := wait{now - at, bound}
	if worst, known := ws[cause]; bound > 0 && (!known || w.share() > worst.share()) {
		ws[cause] = w
	}
}

func (ws worstWaits) print(out io.Writer) {
	fmt.Fprintf(out, "\n%7s %8s   %s\n", "down", "bound", "closest to its bound, after")
	for _, cause := range slices.Sorted(maps.Keys(ws)) {
		fmt.Fprintf(out, "%5.2f s %6.2f s   %s\n", ws[cause].took.Seconds(), ws[cause].bound.Seconds(), cause)
	}
}
