package main

import (
	"fmt"
	"slices"
	"strings"
)

// figure is something that is measured of a cluster.
type figure struct {
	title    string // with the unit
	decimals int
}

var (
	memory      = figure{"resident memory, MB", 1}
	idleCPU     = figure{"CPU, %", 2}
	idleWakeUps = figure{"wake-ups a second", 0}
	leaderCPU   = figure{"CPU of Consul's leader, %", 1}
	allUp       = figure{"cold start: all addresses are up, s", 1}
	share       = figure{"planned stop: addresses of the host", 0}
	stopped     = figure{"planned stop: all have moved, s", 2}
	stoppedGap  = figure{"planned stop: longest gap of a client, ms", 0}
	died        = figure{"power loss: its addresses have moved, s", 2}
	reloaded    = figure{"reload that adds one address, ms", 0}
)

func (f figure) format(value float64) string { return fmt.Sprintf("%.*f", f.decimals, value) }

// A figure is a row of one table and a column of the other, and so is a case.

func (f figure) String() string    { return f.title }
func (f figure) name() string      { return f.title }
func (c scaleCase) String() string { return c.name() }
func (c scaleCase) name() string {
	if c.size == 1 {
		return c.peer.name()
	}
	return fmt.Sprintf("%s, %d,%03d addresses", c.peer.name(), c.size/1000, c.size%1000)
}

// figures are the values that a run has measured.
type figures map[figure]float64

// scaleResult is what a run has shown. The figures from before an error count.
type scaleResult struct {
	scaleRun
	figures figures
	err     error
}

// planned returns the figures that the run has if nothing fails.
func (r scaleResult) planned() (all []figure) {
	for _, step := range r.steps() {
		all = append(all, step.figures...)
	}
	return all
}

// String returns the result in one line.
func (r scaleResult) String() string {
	var parts []string
	for _, f := range r.planned() {
		if value, ok := r.figures[f]; ok {
			parts = append(parts, f.title+" = "+f.format(value))
		}
	}
	if r.err != nil {
		parts = append(parts, fmt.Sprintf("FAILED: %v", r.err))
	}
	return strings.Join(parts, "; ")
}

// scaleResults are all runs.
type scaleResults []scaleResult

// failed counts the runs that did not reach their end.
func (rs scaleResults) failed() (n int) {
	for _, r := range rs {
		if r.err != nil {
			n++
		}
	}
	return n
}

// cell returns a figure of a case.
func (rs scaleResults) cell(c scaleCase, f figure) string {
	var values []float64
	failed := 0
	for _, r := range rs {
		if r.scaleCase != c || !slices.Contains(r.planned(), f) {
			continue
		}
		if value, ok := r.figures[f]; ok {
			values = append(values, value)
		} else {
			failed++
		}
	}
	return counted(len(values), failed, func() string { return spread(values, f.format) })
}

// section returns the section of the page.
func (rs scaleResults) section() string {
	if len(rs) == 0 {
		return ""
	}
	moving := slices.DeleteFunc(slices.Clone(scaleCases), func(c scaleCase) bool { return !c.moves() })
	times := grid([]figure{allUp, share, stopped, stoppedGap, died, reloaded}, moving,
		func(f figure, c scaleCase) string { return rs.cell(c, f) })
	return scaleSection.heading() +
		part("Memory and CPU at rest", idleText, grid(scaleCases, idleStep.figures, rs.cell)) +
		part("Start, takeover and reload", "", times)
}

// restPart returns the part of the page with one address.
func (rs scaleResults) restPart() string {
	return part("One address at rest", restText, grid(restCases, idleStep.figures, rs.cell))
}

const restText = `The figures are of the host that needs most, and the CPU is in percent of one core. keepalived's rows show what Consul
needs alone. With adverts every 60 ms, keepalived notices a dead host as soon as consul-vip does with 8 misses.

`

const idleText = `consul-vip spreads the addresses over three hosts. keepalived has them all in one VRRP instance on one host.

`
