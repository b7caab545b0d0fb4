package announcer

import (
	"context"
	"errors"
	"slices"
	"sync"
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
// A round reserves its frames before its timers start, so the wait for the budget shortens no timeout. Proofs
// run one at a time. A Budget is safe for concurrent use.
type Budget struct {
	proving chan struct{}           // the semaphore of proofs
	queues  [lanes]chan struct{}    // a semaphore for the head of each lane
	changed latest.Latest[struct{}] // set when a head may have to wait less

	mu       sync.Mutex // guards all following fields
	share    Share
	settled  time.Time // when this host may ask again after a change of the share
	holding  time.Time // the same for the rotation of the holders alone, which changes more often
	heads    [lanes]*demand
	waiting  [lanes]int  // callers, with the head
	sent     []time.Time // within the last budgetWindow, oldest first
	reserved int
}

// A demand is a caller's wish for frames.
type demand struct {
	lane      lane
	frames    int
	interrupt <-chan struct{} // a receive ends the wait; may be nil
	rank      time.Time       // the earliest is served first
}

// NewBudget returns a Budget that allows no frame until [Budget.SetShare].
func NewBudget() *Budget {
	b := &Budget{proving: make(chan struct{}, 1)}
	for l := range b.queues {
		b.queues[l] = make(chan struct{}, 1)
	}
	return b
}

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
	b.changed.Set(struct{}{})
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
	defer b.join(d.lane)()
	select {
	case b.queues[d.lane] <- struct{}{}:
		defer func() { <-b.queues[d.lane] }()
	case <-d.interrupt:
		return nil, errInterrupted
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	d.rank = time.Now().Add(laneDelay[d.lane])
	b.change(func() { b.heads[d.lane] = &d })
	for {
		_, changed := b.changed.Get()
		r, wait := b.grant(&d, time.Now())
		if r != nil {
			return r, nil
		}
		select {
		case <-time.After(wait):
		case <-changed:
		case <-d.interrupt:
			return nil, errInterrupted
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// join counts a caller of a lane until it calls leave. While callers wait, a served head stays until the next one
// replaces it. Otherwise other lanes would slip in between the two.
func (b *Budget) join(l lane) (leave func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting[l]++
	return func() {
		b.change(func() {
			if b.waiting[l]--; b.waiting[l] == 0 {
				b.heads[l] = nil
			}
		})
	}
}

// change changes the fields and wakes the heads of the lanes.
func (b *Budget) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	b.changed.Set(struct{}{})
}

// grant reserves the frames of a lane's head, or returns when to try again.
func (b *Budget) grant(d *demand, now time.Time) (*reservation, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if wait := b.opensIn(d.lane, now); wait > 0 {
		return nil, wait
	}
	for _, other := range b.heads {
		// A frame that is sent now would still count when the other's slot opens.
		if other != nil && other.rank.Before(d.rank) && b.opensIn(other.lane, now) < budgetWindow {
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
