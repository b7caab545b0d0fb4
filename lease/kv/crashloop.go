package kv

import (
	"errors"
	"slices"
	"time"
)

// A process that crashes more than crashLimit times within crashWindow adopts no addresses, or it would keep them for ever. The count is
// stored twice: in the member key for hosts without a data_dir, and in the saved state for starts without Consul.
const (
	crashLimit  = 4
	crashWindow = time.Minute
)

// ErrCrashLoop is why a process in a crash loop adopts nothing.
var ErrCrashLoop = errors.New("the process keeps crashing")

// AddAdoption adds an adoption at the time now to a list of adoptions, and drops the adoptions that are older than a minute.
// The list's times are milliseconds since the boot. A planned restart drops all earlier adoptions.
func AddAdoption(adoptions []int64, now time.Duration, planned bool) []int64 {
	recent := slices.DeleteFunc(slices.Clone(adoptions), func(at int64) bool {
		age := now - time.Duration(at)*time.Millisecond
		return planned || age < 0 || age > crashWindow
	})
	return append(recent, now.Milliseconds())
}

// CheckCrashLoop returns [ErrCrashLoop] if a result of [AddAdoption] is a crash loop, and otherwise nil.
func CheckCrashLoop(adoptions []int64) error {
	if len(adoptions) > crashLimit {
		return ErrCrashLoop
	}
	return nil
}
