package config

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/hashicorp/go-hclog"
)

// The parsers of this package check one value each. A parser returns the checked value,
// or a complaint for the operator: sentences that say what is wrong and what to write
// instead. The complaint is empty if the value is valid.

// unchecked accepts any value.
func unchecked[T any](v T) (T, string) { return v, "" }

// choice accepts one of the names, and suggests one that differs in one or two letters.
func choice[T ~string](names ...T) func(string) (T, string) {
	return func(s string) (T, string) {
		if name := T(s); slices.Contains(names, name) {
			return name, ""
		}
		var quoted []string
		for _, name := range names {
			quoted = append(quoted, strconv.Quote(string(name)))
		}
		return "", fmt.Sprintf("%q is not one of %s.%s", s, strings.Join(quoted, ", "), suggestion(s, names))
	}
}

// suggestion is a sentence that suggests the nearest of the names, if s differs from it in one or two letters. In a short
// word, two letters must be swapped ones, or "wait" would lead to "exit".
func suggestion[T ~string](s string, names []T) (sentence string) {
	s = strings.ToLower(s)
	least := 3
	for _, name := range names {
		lower := strings.ToLower(string(name))
		if d := levenshtein.Distance(s, lower, nil); d < least && (2*d < len(s) || sortedLetters(s) == sortedLetters(lower)) {
			least = d
			sentence = fmt.Sprintf(" Did you mean %q?", name)
		}
	}
	return sentence
}

func sortedLetters(s string) string { return string(slices.Sorted(slices.Values([]byte(s)))) }

// The limits of a speller. Comparing two names takes the product of their lengths, and each of thousands of
// unknown names would be compared with thousands of known ones.
const (
	maxSpelled     = 64 // bytes of a name
	maxComparisons = 100_000
)

// speller suggests the names of blocks, until it has done maxComparisons.
type speller struct{ comparisons int }

// suggest is [suggestion] for names that the configuration defines.
func (s *speller) suggest(unknown string, names []string) string {
	if len(unknown) > maxSpelled || s.comparisons > maxComparisons {
		return ""
	}
	s.comparisons += len(names)
	return suggestion(unknown, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return len(name) > maxSpelled }))
}

func logLevel(s string) (hclog.Level, string) {
	name, complaint := choice("trace", "debug", "info", "warn", "error")(s)
	return hclog.LevelFromString(name), complaint
}

func priority(n float64) (int, string) {
	if n < 0 || n > 1000 || n != math.Trunc(n) {
		return 0, fmt.Sprintf("%v is not an integer between 0 (preferred) and 1000.", n)
	}
	return int(n), ""
}

// misses accepts no less than three, because a switch may drop two frames in a row, and
// 0, which turns the host check off.
func misses(n float64) (int, string) {
	if n != 0 && (n < 3 || n > maxMisses || n != math.Trunc(n)) {
		return 0, fmt.Sprintf("%v is not an integer between 3 and 100, or 0 to disable the host check.", n)
	}
	return int(n), ""
}

// arpRate accepts no more than an interface sends without a limit.
func arpRate(n float64) (int, string) {
	if n != 0 && (n < MinARPRate || n > 10_000 || n != math.Trunc(n)) {
		return 0, fmt.Sprintf("%v is not an integer between %d and 10000 frames a second, or 0 for no limit.", n, MinARPRate)
	}
	return int(n), ""
}
