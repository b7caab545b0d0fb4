package stack_test

import (
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/lib/stack"
)

// descend uses n kB of stack.
func descend(n int) byte {
	var frame [1024]byte
	if n > 0 {
		frame[n%len(frame)] = descend(n - 1)
	}
	return frame[(n+1)%len(frame)]
}

func TestBorrowLeavesTheStackSmall(t *testing.T) {
	const goroutines = 200
	inUse := func() int {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.StackInuse)
	}
	before := inUse()
	var called, ended sync.WaitGroup
	end := make(chan struct{})
	defer ended.Wait()
	defer close(end)
	called.Add(goroutines)
	for range goroutines {
		ended.Go(func() {
			stack.Borrow(func() { descend(200) })
			called.Done()
			<-end
		})
	}
	called.Wait()
	assert.Less(t, (inUse()-before)/goroutines, 16<<10, "bytes of stack for each goroutine")
}

func TestBorrowReturnsAfterItsFunction(t *testing.T) {
	called := false
	stack.Borrow(func() { called = true })
	assert.True(t, called)
}
