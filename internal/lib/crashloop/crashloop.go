// Package crashloop tells when a process has crashed too often to adopt the addresses of the previous one. Otherwise one
// that keeps crashing would keep them for ever. The count is stored twice: in the member key for hosts without a
// data_dir, and in the saved state for starts without Consul.
package crashloop

import (
	"errors"
	"slices"
	"time"
)

// A loop is more than limit crashes within window.
const (
	limit  = 4
	window = time.Minute
)

// Err is why a process in a crash loop adopts nothing.
var Err = errors.New("the process keeps crashing")

// Add returns the recent ones of some adoptions, with another one at the time now. Times are milliseconds since the boot.
// A planned restart clears the count.
func Add(adoptions []int64, now time.Duration, planned bool) []int64 {
	recent := slices.DeleteFunc(slices.Clone(adoptions), func(at int64) bool {
		age := now - time.Duration(at)*time.Millisecond
		return planned || age < 0 || age > window
	})
	return append(recent, now.Milliseconds())
}

// Check returns [Err] if a result of [Add] is a crash loop, and otherwise nil.
func Check(adoptions []int64) error {
	if len(adoptions) > limit {
		return Err
	}
	return nil
}
