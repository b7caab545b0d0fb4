package pace

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

var (
	// ErrOverBudget means that a frame was not reserved, and the budget has none left.
	ErrOverBudget = errors.New("the budget has no frame left")
	// ErrInterrupted means that the caller has stopped waiting for frames.
	ErrInterrupted = errors.New("interrupted")
)

// A Class is a kind of traffic. A [Budget] has one queue for each.
type Class int

// The classes.
const (
	FirstClass  Class = iota // first announcements and the released frame, for which clients wait
	ProofClass               // rounds of proofs
	ProbeClass               // single probes, of which there may be one a second for each address
	CheckClass               // all other requests
	RepeatClass              // later announcements
	classes
)

// classDelay sets the priorities: the head of each queue is served as if it had come that much later, so no class starves.
var classDelay = [classes]time.Duration{ProofClass: time.Second, ProbeClass: 2 * time.Second, CheckClass: time.Second, RepeatClass: 4 * time.Second}

// asks reports whether other hosts answer the frames of the class.
func (c Class) asks() bool { return c != FirstClass && c != RepeatClass }

// A Budget keeps the frames of one host within its [Share]. The zero Budget allows no frame, and a nil one allows
// all. It is safe for concurrent use.
type Budget struct {
	tickets atomic.Uint64 // the last ticket that was given out

	mu            sync.Mutex // guards all following fields
	share         Share
	hostsSettle   time.Time          // when this host may send requests again after a change of the share
	holdersSettle time.Time          // like hostsSettle, for the rotation of the holders, which changes more often
	queues        [classes][]*Demand // ordered by ticket
	ranks         [classes]time.Time // when each queue got its head, plus classDelay; the earliest is served first
	sent          []time.Time        // when the frames of the last Window were sent, oldest first
	reserved      int
}

// A Demand is a request for frames.
type Demand struct {
	Class     Class
	Frames    int
	Ticket    uint64          // the place in the queue of the class, from Budget.Ticket; 0 means the end
	Interrupt <-chan struct{} // a receive ends the wait; may be nil

	wake latest.Wake // set when the demand is first in its queue, and should try again
}

// Limited reports whether frames may have to wait.
func (b *Budget) Limited() bool { return b != nil }

// Ticket returns a place at the end of any class. A caller that demands frames again with it keeps that place.
func (b *Budget) Ticket() uint64 { return b.tickets.Add(1) }

// NoFrames returns a reservation that allows no frame, unless the budget is unlimited.
func (b *Budget) NoFrames() Reservation { return Reservation{budget: b} }

// SetShare sets this host's share. After a change the host sends no request for one SlotTime: the frames that were sent
// under the previous shares are still in the switch's window.
func (b *Budget) SetShare(s Share) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s == b.share {
		return
	}
	b.holdersSettle = time.Now().Add(SlotTime)
	if s.Frames != b.share.Frames || s.hosts != b.share.hosts {
		b.hostsSettle = b.holdersSettle
	}
	b.share = s
	b.wakeHeads()
}

// Rotates reports whether the hosts send their requests in rotation.
func (b *Budget) Rotates() bool {
	if !b.Limited() {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.share.Rotates()
}

// Reserve waits until the frames of d can be sent at once, or all of the share if that is less. The error is
// ErrInterrupted or the cause of ctx. The budget must be limited.
func (b *Budget) Reserve(ctx context.Context, d Demand) (Reservation, error) {
	d.wake = latest.NewWake()
	if d.Ticket == 0 {
		d.Ticket = b.Ticket()
	}
	b.change(func() {
		q := b.queues[d.Class]
		at := sort.Search(len(q), func(i int) bool { return q[i].Ticket > d.Ticket })
		b.queues[d.Class] = slices.Insert(q, at, &d)
		b.rank(d.Class, at)
	})
	defer b.change(func() {
		at := slices.Index(b.queues[d.Class], &d)
		b.queues[d.Class] = slices.Delete(b.queues[d.Class], at, at+1)
		b.rank(d.Class, at)
	})
	for {
		d.wake.Clear()
		r, wait := b.grant(&d, time.Now())
		if wait == 0 {
			return r, nil
		}
		select {
		case <-time.After(wait):
		case <-d.wake:
		case <-d.Interrupt:
			return Reservation{}, ErrInterrupted
		case <-ctx.Done():
			return Reservation{}, context.Cause(ctx)
		}
	}
}

// rank restarts the waiting time of a class if the head of its queue has changed. changed is the index at which a demand was
// added or removed. b.mu is locked.
func (b *Budget) rank(c Class, changed int) {
	if changed == 0 {
		b.ranks[c] = time.Now().Add(classDelay[c])
	}
}

// change calls f with b.mu locked, and wakes the head of each queue.
func (b *Budget) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	b.wakeHeads()
}

// wakeHeads makes the head of each class try again. b.mu is locked.
func (b *Budget) wakeHeads() {
	for _, q := range b.queues {
		if len(q) > 0 {
			q[0].wake.Set()
		}
	}
}

// grant reserves the frames of d if it is d's turn and the window has room. Otherwise it returns how long to wait.
func (b *Budget) grant(d *Demand, now time.Time) (Reservation, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.queues[d.Class][0] != d {
		return Reservation{}, never
	}
	if wait := b.opensIn(d.Class, now); wait > 0 {
		return Reservation{}, wait
	}
	for other := range classes {
		// Yield to a more urgent class even if its turn is up to a Window away. A frame that is sent now would still count
		// against the share when that turn comes.
		if len(b.queues[other]) > 0 && b.ranks[other].Before(b.ranks[d.Class]) && b.opensIn(other, now) < Window {
			return Reservation{}, Window
		}
	}
	frames := min(d.Frames, b.share.Frames)
	room := frames
	if d.Class == RepeatClass {
		room = min(frames+1, b.share.Frames) // one frame stays free for a first announcement
	}
	if wait := b.roomIn(room, now); wait > 0 {
		return Reservation{}, wait
	}
	b.reserved += frames
	return Reservation{budget: b, left: &frames}, 0
}

// opensIn returns the time until a class may send, or 0 if it may send now. b.mu is locked.
func (b *Budget) opensIn(c Class, now time.Time) time.Duration {
	switch {
	case b.share.Frames == 0:
		return never
	case !c.asks():
		return 0
	case now.Before(b.hostsSettle):
		return b.hostsSettle.Sub(now)
	case now.Before(b.holdersSettle):
		return min(b.holdersSettle.Sub(now), b.share.hosts.opensIn(now))
	}
	return b.share.opensIn(now)
}

// roomIn returns the time until the window has room for a number of frames, or 0 if it has room now. b.mu is locked.
func (b *Budget) roomIn(frames int, now time.Time) time.Duration {
	b.sent = slices.DeleteFunc(b.sent, func(at time.Time) bool { return now.Sub(at) >= Window })
	switch excess := len(b.sent) + b.reserved + frames - b.share.Frames; {
	case excess <= 0:
		return 0
	case excess > len(b.sent):
		return never // until a reservation ends
	default:
		return b.sent[excess-1].Add(Window).Sub(now)
	}
}

// A Reservation is frames of a Budget that one caller may send at once. The zero Reservation allows all frames.
type Reservation struct {
	budget *Budget
	left   *int // the unsent frames, guarded by the budget's mu; nil if the reservation allows no frame
}

// Spend calls send if the reservation, or else its budget, has a frame left. Otherwise it returns ErrOverBudget.
func (r Reservation) Spend(send func() error) error {
	b := r.budget
	if !b.Limited() {
		return send()
	}
	if r.left == nil || !r.take() {
		return ErrOverBudget
	}
	err := send()
	b.change(func() {
		b.reserved--
		if err == nil {
			b.sent = append(b.sent, time.Now())
		}
	})
	return err
}

// take takes one frame from the reservation, or else from the budget, and reports whether there was one. The frame stays
// reserved in the budget until it is sent.
func (r Reservation) take() bool {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case *r.left > 0:
		*r.left--
	case b.roomIn(1, time.Now()) == 0:
		b.reserved++
	default:
		return false
	}
	return true
}

// Release gives the frames that were not sent back to the budget.
func (r Reservation) Release() {
	if r.left != nil {
		r.budget.change(func() { r.budget.reserved, *r.left = r.budget.reserved-*r.left, 0 })
	}
}
