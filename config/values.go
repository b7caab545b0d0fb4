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

// suggestion is a sentence that suggests one of the names if s differs from it in one or
// two letters.
func suggestion[T ~string](s string, names []T) string {
	for _, name := range names {
		if levenshtein.Distance(strings.ToLower(s), string(name), nil) < 3 {
			return fmt.Sprintf(" Did you mean %q?", name)
		}
	}
	return ""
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
	if n != 0 && (n < 3 || n > 100 || n != math.Trunc(n)) {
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
