package printable

import (
	"fmt"
	"strings"
)

// List names the first items, up to most of them, and counts the others: "a, b and 3 more".
func List[T any](items []T, most int) string {
	var names []string
	for _, item := range items[:min(len(items), most)] {
		names = append(names, fmt.Sprint(item))
	}
	text := strings.Join(names, ", ")
	if len(items) > most {
		text += " " + More(len(items)-most)
	}
	return text
}

// More counts the n items that a list leaves out.
func More(n int) string { return fmt.Sprintf("and %d more", n) }

// Few is how many members, or reasons of members, a text for people names.
const Few = 4

// Reasons tells each reason of some nodes once: "h1, h2 are not fit: why". one and many are the predicate for one node and
// for several. It leaves out nodes with an empty reason, and all reasons but the first few.
func Reasons(nodes []string, one, many string, reasonOf func(node string) string) (texts []string) {
	var reasons []string
	with := map[string][]string{}
	for _, node := range nodes {
		reason := reasonOf(node)
		if reason == "" {
			continue
		}
		if with[reason] == nil && len(reasons) >= Few {
			reason = "for other reasons"
		}
		if with[reason] == nil {
			reasons = append(reasons, reason)
		}
		with[reason] = append(with[reason], node)
	}
	for _, reason := range reasons {
		predicate := many
		if len(with[reason]) == 1 {
			predicate = one
		}
		texts = append(texts, fmt.Sprintf("%s %s: %s", List(with[reason], Few), predicate, reason))
	}
	return texts
}
