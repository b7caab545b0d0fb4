package simulation

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// graveWords are in the reports of the violations that no seed may have: two owners, and an address that stays down.
var graveWords = []string{
	"two hosts answer for",
	"has not one owner",
	"has not stayed with %s alone",
	"has bound %s, and has heard",
	"and still answers for",
	"stays down",
}

// mostTexts is how many violations of a cluster are reported. The later ones usually follow from the first.
const mostTexts = 5

// violations are the invariants that did not hold. They are safe for concurrent use.
type violations struct {
	mu    sync.Mutex // guards all following fields
	texts []string
	first string // the kind of the first
	grave bool
	// outcome is known only later, and stands in the first line, which is all that the list of findings shows.
	outcome string
}

func (v *violations) add(format string, args ...any) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.texts) == 0 {
		v.first = kindOf(format, args)
	}
	firstGrave := !v.grave && slices.ContainsFunc(graveWords, func(words string) bool { return strings.Contains(format, words) })
	if len(v.texts) < mostTexts || firstGrave {
		v.texts = append(v.texts, fmt.Sprintf(format, args...))
	}
	v.grave = v.grave || firstGrave
}

// setOutcome says what has come of the violations, in place of an earlier outcome.
func (v *violations) setOutcome(text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.outcome = text
}

// particulars matches the verbs of a format, and the hosts, addresses and times in a text.
var particulars = regexp.MustCompile(`%[a-z]|[^\s,]*\d[^\s,]*`)

// kindOf returns a report without its particulars. An error at its end tells kinds apart, so its words stay.
func kindOf(format string, args []any) string {
	if head, ok := strings.CutSuffix(format, "%v"); ok {
		format = head + fmt.Sprint(args[len(args)-1])
	}
	return particulars.ReplaceAllString(format, "_")
}

func (v *violations) any() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.texts) > 0
}

func (v *violations) anyGrave() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.grave
}

// kind tells violations of different invariants apart; empty: there is none.
func (v *violations) kind() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.first
}

func (v *violations) String() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	texts := slices.Clone(v.texts)
	if v.outcome != "" {
		texts[0] += "; " + v.outcome
	}
	return strings.Join(texts, "\n")
}

// violate records a violation, and the log gets it too.
func (c *cluster) violate(format string, args ...any) {
	c.log.add("VIOLATED", format, args...)
	c.failures.add(format, args...)
}
