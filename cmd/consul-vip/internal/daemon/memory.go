package daemon

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/consul-vip/consul-vip/internal/clock"
)

const (
	// calmAfter is how long a process has not collected garbage if it is idle.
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
	collections uint64
	live        uint64 // bytes, at the last collection
	resident    uint64 // bytes: live, garbage, and free pages that the process still has
}

func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(s)
	return heap{s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64() + s[3].Value.Uint64()}
}

// worthReturning reports whether the process was idle since before, and has a third more than it uses.
func (h heap) worthReturning(before heap) bool {
	return h.collections == before.collections && h.resident > h.live+max(h.live/3, leastReturned)
}
