package main

// An edit replaces a text that occurs exactly once in a file below GOROOT/src. In to, $0 stands for that text.
type edit struct{ file, from, to string }

// edits remove each source of difference between two runs of a bubble. One is left: the order of a map with more than
// eight pointers as keys.
var edits = []edit{
	// The order of goroutines.
	{"runtime/synctest.go", "type synctestBubble struct {", "$0 replay replayState;"},
	{"runtime/synctest.go", "pp := getg().m.p.ptr()\n\t\trunqput(pp, bubble.main, true)", "replayPut(bubble.main)\n"},
	{"runtime/proc.go", "runqput(pp, newg, true)", "if newg.bubble != nil { replayPut(newg); return }; $0"},
	{"runtime/proc.go", "runqput(mp.p.ptr(), gp, next)", "if replayBlocks(gp) { replayPut(gp); releasem(mp); return }; $0"},
	{"runtime/proc.go", "func park_m(gp *g) {", "$0 blocks := replayBlocks(gp);"},
	{"runtime/proc.go", "bubble.decActive()\n\t}\n", "$0 if blocks { replayNext(bubble) }"},
	{"runtime/proc.go", "gdestroy(gp)\n\tschedule()", "b := gp.bubble; gdestroy(gp); if b != nil { replayNext(b) }\n schedule()"},
	{"runtime/proc.go", "func gosched_m(gp *g) {", "$0 if gp.bubble != nil { replayYield(gp) };"},

	// A mutex measures in real time whether a goroutine starves.
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "$0 if b := getg().bubble; b != nil { return b.now };"},

	// The choice in select, and the order of the timers of one instant. Select arms them by their channels' addresses.
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "replayRand() >> 32 * uint64(norder+1) >> 32"},
	{"runtime/select.go", "if c.timer != nil {\n\t\t\tblockTimerChan(c)", "}; for _, i := range pollorder { c = scases[i].c; $0"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(replayRand())"},

	// Stopped timers stay in the heap if the collector waits for the goroutine, and then draw no new place when they are reset.
	{"runtime/time.go", "if gp.preemptStop {", "if gp.preemptStop && gp.bubble == nil {"},

	// The order of maps. They do not draw from the stream, which a cache that only the first bubble fills would shift.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); $0"},
	{"runtime/rand.go", "func rand() uint64 {", "$0 if b := getg().bubble; b != nil { return replayHash(uint64(b.now)) };"},

	// The program's jitter.
	{"math/rand/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.replayRand"},
	{"math/rand/v2/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.replayRand"},

	// A context cancels its children in the order of a map of pointers.
	{"context/context.go", "import (", `$0 "cmp"; "maps"; "math/rand/v2"; "slices";`},
	{"context/context.go", "children map[canceler]struct{}", "children map[canceler]uint64"},
	{"context/context.go", "make(map[canceler]struct{})", "make(map[canceler]uint64)"},
	{"context/context.go", "p.children[child] = struct{}{}", "p.children[child] = rand.Uint64()"},
	{"context/context.go", "for child := range c.children {", "var children []canceler; if len(c.children) > 0 { " +
		"children = slices.SortedFunc(maps.Keys(c.children), func(a, b canceler) int { return cmp.Compare(c.children[a], c.children[b]) }) }; " +
		"for _, child := range children {"},
}
