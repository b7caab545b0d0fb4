// Package crashloop tells when a process has crashed too often to adopt the addresses of the previous one. Otherwise one
// that keeps crashing would keep them for ever.
package crashloop

import (
	"slices"
	"time"
)

// A loop is more than limit crashes within window.
const (
	limit  = 4
	window = time.Minute
)

// Add returns the recent ones of some adoptions, with another one at the time now. Times are milliseconds since the boot.
// A planned restart clears the count.
func Add(adoptions []int64, now time.Duration, planned bool) []int64 {
	recent := slices.DeleteFunc(slices.Clone(adoptions), func(at int64) bool {
		age := now - time.Duration(at)*time.Millisecond
		return planned || age < 0 || age > window
	})
	return append(recent, now.Milliseconds())
}

// Is reports whether a result of [Add] is a crash loop.
func Is(adoptions []int64) bool { return len(adoptions) > limit }
