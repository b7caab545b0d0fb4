package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// report returns the complete page in Markdown.
func report(m machine, o options, found findings) string {
	return intro + conditions(m, o) + found.failures.section() + found.hostSection() + found.scale.section() +
		found.pools.section() + methodSection()
}

// hostSection returns the section on what an agent costs its host.
func (f findings) hostSection() string {
	parts := f.rest.restPart() + f.packets.part()
	if parts == "" {
		return ""
	}
	return hostSection.heading() + parts
}

// methodSection returns the last section.
func methodSection() string {
	last, older := lastRelease.release, olderRelease.release
	return fmt.Sprintf(method, longWatch/time.Second, last.version, older.version, last.commit, older.commit)
}

// section returns the section of the failures.
func (rs results) section() string {
	if len(rs) == 0 {
		return ""
	}
	lingering := slices.DeleteFunc(slices.Clone(scenarios), func(sc scenario) bool { return sc.watch != longWatch && sc.name != plannedStop })
	return failuresSection.heading() + failuresText +
		part("Longest time without an answer", fmt.Sprintf(gapText, bound/time.Second), rs.table(scenarios, gapCell)) + rs.reaction() +
		part("Time with two owners", "", rs.doubles()) +
		part("Time until another host answers", takenText, rs.table(lingering, takenCell)) +
		part("Frames a second", framesText, rs.framesTable())
}

// part returns a part of a section, or "" if its figures were not measured.
func part(title, text, figures string) string {
	if figures == "" {
		return ""
	}
	return "\n### " + title + "\n\n" + text + figures
}

// reaction says how soon consul-vip unbinds an address that another station claims.
func (rs results) reaction() string {
	cell := rs.of(standard, foreignClaim)
	if len(cell) == 0 {
		return ""
	}
	return fmt.Sprintf(reactionText, spreadOf(cell, reactionOf))
}

// doubles counts the runs in which consul-vip had two owners, and adds the table of the
// failures after which any peer had.
func (rs results) doubles() string {
	double, runs := 0, 0
	for _, p := range peers {
		if c, ours := p.(consulVIP); !ours || c.released() {
			continue
		}
		for _, sc := range scenarios {
			for _, r := range rs.of(p, sc.name) {
				runs++
				if r.double > 0 {
					double++
				}
			}
		}
	}
	text := fmt.Sprintf(doubleText, double, runs)
	troubled := slices.DeleteFunc(slices.Clone(scenarios), func(sc scenario) bool { return !rs.troubled(sc) })
	if table := rs.table(troubled, doubleCell); table != "" {
		text += troubledText + table
	}
	return text
}

// troubled reports whether any peer had two owners after a failure, or left the address bound.
func (rs results) troubled(sc scenario) bool {
	return slices.ContainsFunc(peers, func(p peer) bool {
		return slices.ContainsFunc(rs.of(p, sc.name), func(r result) bool { return r.double > 0 || r.left })
	})
}

// conditions returns the table of what the figures were measured with.
func conditions(m machine, o options) string {
	rows := [][2]string{
		{"date", m.date},
		{"command", "`" + strings.ReplaceAll(o.command(), "|", `\|`) + "`"},
		{"consul-vip", m.consulVIP},
		{"Consul", m.consul},
		{"keepalived", m.keepalived},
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
	text := fmt.Sprintf("go run ./integration/bench -bin bin/consul-vip -n %d -stops %d", o.n, o.stops)
	if len(o.sections) > 0 {
		text += fmt.Sprint(" -sections ", o.sections)
	}
	if o.only.String() != "" {
		text += fmt.Sprintf(" -only '%s'", o.only)
	}
	return text
}
