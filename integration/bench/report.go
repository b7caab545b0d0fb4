package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// worldResults are the results in a world.
type worldResults struct {
	world lab.World
	results
}

// report returns the complete page in Markdown.
func report(m machine, o options, all []worldResults, others other) string {
	var b strings.Builder
	b.WriteString(intro)
	b.WriteString(conditions(m, o))
	for i, w := range all {
		b.WriteString(w.section())
		if i == 0 {
			b.WriteString(w.details())
		}
	}
	b.WriteString(others.scale.section())
	b.WriteString(others.telemetry.section())
	b.WriteString(others.pools.section())
	fmt.Fprintf(&b, "\n## Method\n\n"+method, longWatch/time.Second)
	return b.String()
}

// section returns the section of a world.
func (w worldResults) section() string {
	text := worlds[w.world]
	gapIntro := fmt.Sprintf(gapText, bound/time.Second, longBound/time.Second)
	return "\n## " + text.title + "\n\n" + text.consul + "\n" +
		part("Longest time without an answer", gapIntro, w.table(single, gapCell)) + w.reaction() +
		part("Time with two owners", "", w.doubles()) +
		part("A hundred addresses", manyText, w.manyTable())
}

// details returns the tables that hardly depend on the world, and that the page has once.
func (w worldResults) details() string {
	return part("Time until another host answers", takenText, w.table(single, takenCell)) +
		part("A web server behind the address", webText, w.table(withWeb, webCell)) +
		part("Frames a second", framesText, w.framesTable()) +
		part("Phases of a takeover", phasesText, w.phasesTable())
}

// part returns a part of a section, or "" if its figures were not measured.
func part(title, text, figures string) string {
	if figures == "" {
		return ""
	}
	return "\n### " + title + "\n\n" + text + figures
}

// reaction says how soon consul-vip unbinds an address that another station claims.
func (w worldResults) reaction() string {
	cell := w.of(consulVIP{}, foreignClaim)
	if len(cell) == 0 {
		return ""
	}
	return fmt.Sprintf(reactionText, spreadOf(cell, reactionOf))
}

// doubles counts the runs in which consul-vip had two owners, and adds the table of the
// failures after which any peer had.
func (w worldResults) doubles() string {
	double, runs := 0, 0
	for _, p := range variants {
		if p == lastRelease {
			continue
		}
		for _, sc := range scenarios(w.world) {
			for _, r := range w.of(p, sc.name) {
				runs++
				if r.double > 0 {
					double++
				}
			}
		}
	}
	text := fmt.Sprintf(doubleText, double, runs)
	if table := w.table(w.troubled, doubleCell); table != "" {
		text += troubledText + table
	}
	return text
}

// troubled reports whether any peer had two owners after a failure, or left the address bound.
func (w worldResults) troubled(sc scenario) bool {
	return slices.ContainsFunc(peers(), func(p peer) bool {
		return slices.ContainsFunc(w.of(p, sc.name), func(r result) bool { return r.double > 0 || r.left })
	})
}

// conditions returns the table of what the figures were measured with.
func conditions(m machine, o options) string {
	ours, theirs := o.repetitions(consulVIP{}, scenario{}), o.repetitions(consulLock{}, scenario{})
	rows := [][2]string{
		{"date", m.date},
		{"command", "`" + strings.ReplaceAll(o.command(), "|", `\|`) + "`"},
		{"repetitions", fmt.Sprintf("%d of consul-vip, %d of the others; with a web server half as many", ours, theirs)},
		{"consul-vip", m.consulVIP},
		{"Consul", m.consul},
		{"keepalived", m.keepalived},
		{"nginx", m.nginx},
		{"wrk", m.wrk},
		{"Go", m.goVersion},
		{"Linux", m.kernel},
		{"machine", fmt.Sprintf("%d cores, %d GB of memory", m.cores, m.memoryGB)},
	}
	var b strings.Builder
	b.WriteString("| | |\n| --- | --- |\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "| %s | %s |\n", r[0], r[1])
	}
	return b.String()
}

// command is the command line that measures the same again.
func (o options) command() string {
	text := "go run ./integration/bench -bin bin/consul-vip"
	if len(o.worlds) == 1 {
		text += " -world " + o.worlds[0].String()
	}
	text += fmt.Sprintf(" -n %d", o.n)
	if o.only.String() != "" {
		text += fmt.Sprintf(" -only '%s'", o.only)
	}
	return text
}

// manyTable returns the table of the takeovers of a hundred addresses.
func (w worldResults) manyTable() string {
	var b strings.Builder
	for _, p := range variants {
		for _, sc := range scenarios(w.world) {
			cell := w.of(p, sc.name)
			if !sc.many || len(cell) == 0 {
				continue
			}
			var each []time.Duration
			for _, r := range cell {
				each = append(each, r.gaps...)
			}
			fmt.Fprintf(&b, "| %s, %s | %s | %s | %s |\n", p.name(), sc.name,
				spreadOfAll(each), spreadOf(cell, gapOf), takenCell(sc, cell))
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "| | gap of each address | the longest of a run | all back |\n| --- | --- | --- | --- |\n" + b.String()
}
