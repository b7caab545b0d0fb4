package netif

import (
	"slices"
	"sync"
)

// batchSize limits the addresses in one netlink write. An Unbind may have to wait for a
// whole write, and the replies must fit into the socket's buffer.
const batchSize = 64

// batcher combines concurrent calls into one netlink write, which is several times faster for
// a thousand addresses. The zero value is ready to use.
type batcher[T any] struct {
	running sync.Mutex // held while a batch runs

	mu   sync.Mutex // guards next
	next *batch[T]  // the batch that new calls join, or nil
}

// batch is a set of calls that run together, in the goroutine of the first caller.
type batch[T any] struct {
	calls []T
	done  chan struct{} // closed when all calls have run
}

// do adds call to the next batch, and returns when that batch has run. The first caller of a batch calls gather, unless gather
// is nil, to wait for more calls. That caller then passes the batch's calls to run, in chunks of batchSize.
func (b *batcher[T]) do(call T, gather func(), run func([]T)) {
	b.mu.Lock()
	current := b.next
	first := current == nil
	if first {
		current = &batch[T]{done: make(chan struct{})}
		b.next = current
	}
	current.calls = append(current.calls, call)
	b.mu.Unlock()
	if !first {
		<-current.done
		return
	}
	defer close(current.done)
	if gather != nil {
		gather()
	}
	b.running.Lock()
	defer b.running.Unlock()
	b.mu.Lock()
	b.next = nil
	b.mu.Unlock()
	for chunk := range slices.Chunk(current.calls, batchSize) {
		run(chunk)
	}
}
