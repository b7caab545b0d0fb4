// Package stack keeps the stacks of long-lived goroutines small.
//
// A stack grows to the deepest call that its goroutine has made, and the collector leaves it up to eight times
// as large as what is in use. Each address has goroutines that wait nearly all the time, so one log line would cost
// 16 kB for good.
package stack

import "sync"

// Borrow calls f on a stack that is freed when f returns.
func Borrow(f func()) {
	var done sync.WaitGroup
	done.Go(f)
	done.Wait()
}
