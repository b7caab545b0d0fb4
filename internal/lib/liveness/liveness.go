// Package liveness finds goroutines that are stuck. A goroutine that works in turns says
// before each turn how long it may take at most, and says so too when it begins to wait for
// an event that may never come. A goroutine whose turn takes longer is stuck: on a lock, a
// pipe that nobody reads, or a system call that does not return.
//
// Rooms take a *[Loops] and add their loops to it. All methods also work on nil pointers,
// where nobody wants to know.
package liveness

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Loops are the loops of a process. Create it with [New]; it is safe for concurrent use.
type Loops struct {
	began time.Time // the times of all loops count from here

	mu  sync.Mutex // guards the following field
	all map[*Loop]struct{}
}

// New returns Loops without a loop.
func New() *Loops { return &Loops{began: time.Now(), all: map[*Loop]struct{}{}} }

// Add adds a loop, until its End. Names need not differ. The loop waits until its first
// Turn.
func (l *Loops) Add(name string) *Loop {
	if l == nil {
		return nil
	}
	loop := &Loop{name: name, loops: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all[loop] = struct{}{}
	return loop
}

// Stuck is a loop whose turn takes too long.
type Stuck struct {
	Name string
	Late time.Duration // past the time that the turn may take
}

// Stuck lists the loops that are stuck, by name.
func (l *Loops) Stuck() (stuck []Stuck) {
	if l == nil {
		return nil
	}
	now := time.Since(l.began)
	l.mu.Lock()
	defer l.mu.Unlock()
	for loop := range l.all {
		if due := time.Duration(loop.due.Load()); due != 0 && now > due {
			stuck = append(stuck, Stuck{loop.name, now - due})
		}
	}
	slices.SortFunc(stuck, func(a, b Stuck) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(b.Late, a.Late)) })
	return stuck
}

// Loop is one loop. Its methods are cheap, and safe for concurrent use.
type Loop struct {
	name  string
	loops *Loops
	due   atomic.Int64 // a time.Duration since Loops.began; 0: it waits for an event
}

// Turn begins a turn, which must end within this time: by the next Turn, a Wait or End.
func (l *Loop) Turn(within time.Duration) {
	if l != nil {
		l.due.Store(int64(max(time.Since(l.loops.began)+within, 1)))
	}
}

// Wait says that the loop waits for an event, for however long.
func (l *Loop) Wait() {
	if l != nil {
		l.due.Store(0)
	}
}

// End removes the loop.
func (l *Loop) End() {
	if l == nil {
		return
	}
	l.loops.mu.Lock()
	defer l.loops.mu.Unlock()
	delete(l.loops.all, l)
}
