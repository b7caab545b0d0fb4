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
