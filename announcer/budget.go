package announcer

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/latest"
)

var (
	// errOverBudget: a round wanted more frames than it had reserved, and the budget has none.
	errOverBudget = errors.New("the budget has no frame left")
	// errInterrupted: the caller has stopped waiting for frames.
	errInterrupted = errors.New("interrupted")
)

// A lane is a queue of callers that wait for frames of a [Budget].
type lane int

const (
	firstLane  lane = iota // first announcements and released, for which clients wait
	proofLane              // rounds of proofs
	rivalLane              // calls of Probe, of which there may be one a second for each address
	checkLane              // all other requests
	repeatLane             // later announcements
	lanes
)

// laneDelay ranks the lanes: the head of one is served as if it had come that much later. So none starves.
var laneDelay = [lanes]time.Duration{proofLane: time.Second, rivalLane: 2 * time.Second, checkLane: time.Second, repeatLane: 4 * time.Second}

// asks reports whether other hosts answer the frames of the lane.
func (l lane) asks() bool { return l != firstLane && l != repeatLane }

// A Budget keeps the ARP or neighbor discovery frames of one host within its [Share]. All wires of a family
// use the same one, because their interfaces may be VLANs of one port. Pings are free.
//
// A round reserves its frames before its timers start, so the wait for the budget shortens no timeout. A Budget is
// safe for concurrent use.
type Budget struct {
	tickets atomic.Uint64 // the last one

	mu       sync.Mutex // guards all following fields
	share    Share
	settled  time.Time        // when this host may ask again after a change of the share
	holding  time.Time        // the same for the rotation of the holders alone, which changes more often
	queues   [lanes][]*demand // ordered by ticket
	ranks    [lanes]time.Time // of the head of each queue; the earliest is served first
	sent     []time.Time      // within the last budgetWindow, oldest first
	reserved int
}

// A demand is a caller's wish for frames.
type demand struct {
	lane      lane
	frames    int
	ticket    uint64          // its place in the lane; 0: a new one, at the end
	interrupt <-chan struct{} // a receive ends the wait; may be nil
	wake      latest.Wake     // set when it heads its lane, and may have to wait less
}

// NewBudget returns a Budget that allows no frame until [Budget.SetShare].
func NewBudget() *Budget { return &Budget{} }

// SetShare sets this host's share. After a change the host asks nobody for a slot: the frames that were sent
// under the previous shares are still in the switch's window.
func (b *Budget) SetShare(s Share) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s == b.share {
		return
	}
	b.holding = time.Now().Add(slotTime)
	if s.Frames != b.share.Frames || s.hosts != b.share.hosts {
		b.settled = b.holding
	}
	b.share = s
	b.wakeHeads()
}

// rotates reports whether the hosts ask in rotation.
func (b *Budget) rotates() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.share.Rotates()
}

// reserve waits until the frames of d can be sent at once, or all of the share if that is less. The error is
// errInterrupted or the cause of ctx.
func (b *Budget) reserve(ctx context.Context, d demand) (*reservation, error) {
	if d.wake = latest.NewWake(); d.ticket == 0 {
		d.ticket = b.tickets.Add(1)
	}
	b.change(func() {
		q := b.queues[d.lane]
		at := sort.Search(len(q), func(i int) bool { return q[i].ticket > d.ticket })
		b.queues[d.lane] = slices.Insert(q, at, &d)
		b.rank(d.lane, at)
	})
	defer b.change(func() {
		at := slices.Index(b.queues[d.lane], &d)
		b.queues[d.lane] = slices.Delete(b.queues[d.lane], at, at+1)
		b.rank(d.lane, at)
	})
	for {
		d.wake.Clear()
		r, wait := b.grant(&d, time.Now())
		if r != nil {
			return r, nil
		}
		select {
		case <-time.After(wait):
		case <-d.wake:
		case <-d.interrupt:
			return nil, errInterrupted
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// rank ranks a lane anew if the position that has changed is its head. b.mu is locked.
func (b *Budget) rank(l lane, changed int) {
	if changed == 0 {
		b.ranks[l] = time.Now().Add(laneDelay[l])
	}
}

// change changes the fields and wakes the heads of the lanes.
func (b *Budget) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	b.wakeHeads()
}

// wakeHeads makes the head of each lane try again. b.mu is locked.
func (b *Budget) wakeHeads() {
	for _, q := range b.queues {
		if len(q) > 0 {
			q[0].wake.Set()
		}
	}
}

// grant reserves the frames of a lane's head, or returns when to try again.
func (b *Budget) grant(d *demand, now time.Time) (*reservation, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.queues[d.lane][0] != d {
		return nil, never
	}
	if wait := b.opensIn(d.lane, now); wait > 0 {
		return nil, wait
	}
	for other := range lanes {
		// A frame that is sent now would still count when the other's slot opens.
		if len(b.queues[other]) > 0 && b.ranks[other].Before(b.ranks[d.lane]) && b.opensIn(other, now) < budgetWindow {
			return nil, budgetWindow
		}
	}
	frames := min(d.frames, b.share.Frames)
	room := frames
	if d.lane == repeatLane {
		room = min(frames+1, b.share.Frames) // one stays free for a first announcement
	}
	if wait := b.roomIn(room, now); wait > 0 {
		return nil, wait
	}
	b.reserved += frames
	return &reservation{budget: b, left: frames}, 0
}

// opensIn returns how long after now a lane may send. b.mu is locked.
func (b *Budget) opensIn(l lane, now time.Time) time.Duration {
	switch {
	case b.share.Frames == 0:
		return never
	case !l.asks():
		return 0
	case now.Before(b.settled):
		return b.settled.Sub(now)
	case now.Before(b.holding):
		return min(b.holding.Sub(now), b.share.hosts.opensIn(now))
	}
	return b.share.opensIn(now)
}

// roomIn returns how long after now the window has room for some frames. b.mu is locked.
func (b *Budget) roomIn(frames int, now time.Time) time.Duration {
	b.sent = slices.DeleteFunc(b.sent, func(at time.Time) bool { return now.Sub(at) >= budgetWindow })
	switch excess := len(b.sent) + b.reserved + frames - b.share.Frames; {
	case excess <= 0:
		return 0
	case excess > len(b.sent):
		return never // until a reservation ends
	default:
		return b.sent[excess-1].Add(budgetWindow).Sub(now)
	}
}

// A reservation is frames of a Budget that one caller may send at once.
type reservation struct {
	budget *Budget
	left   int  // guarded by the budget's mu
	closed bool // it takes no further frames from the budget
}

// spend calls send if the reservation, or else the budget, has a frame left. Otherwise it returns errOverBudget.
func (r *reservation) spend(send func() error) error {
	b := r.budget
	b.mu.Lock()
	switch {
	case r.left > 0:
		r.left--
	case !r.closed && b.roomIn(1, time.Now()) == 0:
		b.reserved++
	default:
		b.mu.Unlock()
		return errOverBudget
	}
	b.mu.Unlock()

	err := send()
	b.change(func() {
		if b.reserved--; err == nil {
			b.sent = append(b.sent, time.Now())
		}
	})
	return err
}

// end returns the frames that were not sent.
func (r *reservation) end() {
	r.budget.change(func() {
		r.budget.reserved -= r.left
		r.left = 0
	})
}
