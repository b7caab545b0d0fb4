package daemon

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

const (
	// calmAfter is the time over which a process must have been idle.
	calmAfter = 5 * time.Second
	// leastReturned is the number of bytes that are worth a collection.
	leastReturned = 2 << 20
)

// ReturnMemory gives unused memory back to the kernel while the process is idle, until ctx ends. Go lets the heap
// grow to twice what is in use. A lower GOGC would also slow down the moments in which thousands of addresses move.
func ReturnMemory(ctx context.Context) {
	for before := readHeap(); clock.Sleep(ctx, calmAfter); before = readHeap() {
		if readHeap().worthReturning(before) {
			debug.FreeOSMemory()
		}
	}
}

// heap is the state of Go's heap.
type heap struct {
	allocated uint64 // bytes, since the start
	live      uint64 // bytes, at the last collection
	resident  uint64 // bytes: live, garbage, and free pages that the process still has
}

func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(s)
	return heap{s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64() + s[3].Value.Uint64()}
}

// worthReturning reports whether the process has a third more than it uses, and was idle since before: it has
// allocated little. A collection in the middle of a move would stall it.
func (h heap) worthReturning(before heap) bool {
	idle := h.allocated-before.allocated < max(h.live/5, leastReturned)
	return idle && h.resident > h.live+max(h.live/3, leastReturned)
}
