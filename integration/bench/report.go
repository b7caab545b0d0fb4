package main

import (
	"fmt"
	"time"
)

// report returns the complete page in Markdown.
func report(m machine, o options, found findings) string {
	page := intro + found.failures.section() + found.serviceSection() + found.tutorialSection() + found.hostSection() +
		found.fleets.section() + found.scale.section() + found.pools.section() + found.updates.section()
	var runs string
	for _, s := range sections {
		if s.in(page) != "" {
			runs += s.run(m, o)
		}
	}
	return page + describeLab(m, runs)
}

// hostSection returns the section on what an agent costs its host.
func (f findings) hostSection() string {
	parts := f.rest.restPart() + f.packets.part()
	if parts == "" {
		return ""
	}
	return hostSection.heading() + parts
}

// section returns the section of the failures.
func (rs results) section() string {
	if len(rs) == 0 {
		return ""
	}
	text := failuresSection.heading() + fmt.Sprintf(failuresText, bound/time.Second) + rs.doubles()
	for _, c := range comparisons {
		text += part(c.title, c.text, rs.table(c))
	}
	return text + part("Other cases", othersText, rs.others()) + rs.reaction() +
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

// doubles says in how many runs consul-vip had two owners.
func (rs results) doubles() string {
	var runs []result
	for _, p := range peers {
		if _, ours := p.(consulVIP); ours {
			for _, sc := range scenarios {
				runs = append(runs, rs.of(p, sc.name)...)
			}
		}
	}
	return fmt.Sprintf(doubleText, len(where(runs, func(r result) bool { return r.double > 0 })), len(runs))
}

// describeLab returns the section that says what the figures were measured with. runs are the rows of the sections.
func describeLab(m machine, runs string) string {
	return labSection.heading() + labText + "| section | date | version | machine | arguments |\n| --- | --- | --- | --- | --- |\n" + runs +
		fmt.Sprintf("\n| Consul | keepalived | memory |\n| --- | --- | --- |\n| %s | %s | %d GB |\n", m.consul, m.keepalived, m.memoryGB)
}

// arguments are those with which this program measures the same again.
func (o options) arguments() string {
	text := fmt.Sprintf("-n %d -stops %d", o.n, o.stops)
	if len(o.sections) > 0 {
		text += fmt.Sprint(" -sections ", o.sections)
	}
	if o.only.String() != "" {
		text += fmt.Sprintf(" -only '%s'", o.only)
	}
	return text
}
