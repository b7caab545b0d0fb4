package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// scaleResults are the runs by number of addresses.
type scaleResults map[int][]scaleResult

// scaleRows are the rows of the table.
var scaleRows = []struct {
	what   string
	value  func(scaleResult) float64
	format string
}{
	{"cold start: all addresses are up", inSeconds(func(r scaleResult) time.Duration { return r.up }), "%.1f s"},
	{"SIGTERM: one host's addresses have moved", inSeconds(func(r scaleResult) time.Duration { return r.stopped }), "%.2f s"},
	{"SIGTERM: longest gap of a client", inSeconds(func(r scaleResult) time.Duration { return r.stoppedGap * 1000 }), "%.0f ms"},
	{"host death: one host's addresses have moved", inSeconds(func(r scaleResult) time.Duration { return r.died }), "%.2f s"},
	{"resident memory", func(r scaleResult) float64 { return r.memory }, "%.0f MB"},
	{"CPU of an idle agent", func(r scaleResult) float64 { return r.cpu }, "%.1f %%"},
	{"additional CPU of Consul's leader", func(r scaleResult) float64 { return r.leader }, "%.1f %%"},
	{"SIGHUP that adds one address", inSeconds(func(r scaleResult) time.Duration { return r.reload * 1000 }), "%.0f ms"},
}

func inSeconds(value func(scaleResult) time.Duration) func(scaleResult) float64 {
	return func(r scaleResult) float64 { return value(r).Seconds() }
}

// section returns the section of the page.
func (rs scaleResults) section() string {
	if len(rs) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, scaleText, scaleRuns, scaleSample)
	for _, row := range scaleRows {
		fmt.Fprintf(&b, "| %s |", row.what)
		for _, n := range scaleSizes {
			cell := "not run"
			if runs := rs[n]; len(runs) > 0 {
				cell = fmt.Sprintf(row.format, medianOf(runs, row.value))
			}
			fmt.Fprintf(&b, " %s |", cell)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// medianOf is the median of a value of several runs.
func medianOf[T any](runs []T, value func(T) float64) float64 {
	var values []float64
	for _, r := range runs {
		values = append(values, value(r))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

const scaleText = `
## Thousands of addresses

Three hosts share the addresses, and share the machine with Consul and the clients. The figures are
medians of %d runs. Clients query %d of the moved addresses every 10 ms. Percentages are of one core.

| | 1,000 addresses | 5,000 addresses |
| --- | --- | --- |
`
