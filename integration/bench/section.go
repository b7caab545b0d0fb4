package main

import (
	"fmt"
	"slices"
	"strings"
)

// section is a section of the page. All figures of one section are from one run, so that they
// can be compared.
type section struct {
	name  string // for -sections
	title string
}

var (
	failuresSection = section{"failures", "Failures"}
	serviceSection  = section{"service", "When the service fails"}
	tutorialSection = section{"tutorial", "The tutorial's file"}
	hostSection     = section{"host", "Cost on a host"}
	fleetSection    = section{"fleet", "Many hosts"}
	scaleSection    = section{"scale", "Thousands of addresses"}
	poolSection     = section{"pool", "Cost of a pool"}
	updateSection   = section{"update", "An update under Nomad"}
	labSection      = section{title: "The lab"}

	// sections are those with figures, in the order of the page.
	sections = []section{failuresSection, serviceSection, tutorialSection, hostSection, fleetSection, scaleSection, poolSection, updateSection}
)

// headingMark begins every section of the page.
const headingMark = "\n## "

func (s section) heading() string { return headingMark + s.title + "\n" }

// in returns the section as a page has it, or "".
func (s section) in(page string) string {
	_, text, found := strings.Cut(page, s.heading())
	if !found {
		return ""
	}
	text, _, _ = strings.Cut(text, headingMark)
	return s.heading() + text
}

// sectionList is the value of -sections.
type sectionList []section

// String and Set implement [flag.Value].
func (l sectionList) String() string {
	var names []string
	for _, s := range l {
		names = append(names, s.name)
	}
	return strings.Join(names, ",")
}

// Set takes names that are separated by commas.
func (l *sectionList) Set(names string) error {
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(sections, func(s section) bool { return s.name == name })
		if i < 0 {
			return fmt.Errorf("%q is none of %s", name, sectionList(sections))
		}
		*l = append(*l, sections[i])
	}
	return nil
}

// wants reports whether the command line names a section, or none.
func (o options) wants(s section) bool { return len(o.sections) == 0 || slices.Contains(o.sections, s) }

// rewrite returns an old page with the sections that a run has measured, and with their rows in the table of runs.
func rewrite(old string, m machine, o options, found findings) string {
	fresh := report(m, o, found)
	page, _, _ := strings.Cut(old, headingMark)
	var runs string
	for _, s := range sections {
		from := old
		if o.wants(s) {
			from = fresh
		}
		page, runs = page+s.in(from), runs+s.runIn(from)
	}
	return page + describeLab(m, runs)
}

// run returns the section's row in the table of runs.
func (s section) run(m machine, o options) string {
	return fmt.Sprintf("| %s | %s | %s | Linux %s, %d cores | `%s` |\n",
		s.title, m.date, m.consulVIP, m.kernel, m.cores, strings.ReplaceAll(o.arguments(), "|", `\|`))
}

// runIn returns that row as a page has it, or "".
func (s section) runIn(page string) string {
	for line := range strings.Lines(labSection.in(page)) {
		if strings.HasPrefix(line, "| "+s.title+" |") {
			return line
		}
	}
	return ""
}
