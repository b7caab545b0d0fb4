// Package pace decides when a frame may be sent. A [Pacer] spreads the frames of one interface over time, and a
// [Budget] keeps a host within its [Share] of a switch's limit on ARP.
package pace

import (
	"container/heap"
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

const (
	// FrameRate is the number of frames per second for all addresses of an interface
	// together. The first frames of 1,000 addresses are sent within 100 ms, and the
	// broadcasts, which every host of the segment must process, take 7 Mbit/s at most.
	FrameRate rate.Limit = 10_000

	// frameBurst is the number of frames that may be sent without a gap. It fits into
	// any receive queue and keeps up the rate if a timer is late.
	frameBurst = 32

	pacerTick = time.Millisecond
)

// A Pacer sends frames one after the other, no faster than FrameRate. Frames with the lowest rank go first, and among
// these the oldest. The goroutine of Run sends the frames that wait; if none waits, the caller of Do sends its frame
// itself. A Pacer is safe for concurrent use.
type Pacer struct {
	queued latest.Wake // wakes Run after a frame was queued

	mu      mutex // guards all following fields; locked while a frame is sent
	limit   *rate.Limiter
	running bool
	closed  error // the error that Close was given; nil while the Pacer is open
	queue   frameQueue
	seq     uint64
}

// A mutex is like sync.Mutex, but a goroutine that waits for it is durably blocked in
// a synctest bubble, where a simulated socket may hold up the sender of a frame.
type mutex chan struct{}

func newMutex() mutex { return make(mutex, 1) }

func (m mutex) Lock()   { m <- struct{}{} }
func (m mutex) Unlock() { <-m }

// A queuedFrame is a frame that waits to be sent.
type queuedFrame struct {
	ctx  context.Context
	rank int
	seq  uint64
	send func() error

	index int           // the position in the queue, or -1 after removal; guarded by the pacer's mu
	err   error         // guarded by the pacer's mu until done is closed
	done  chan struct{} // closed when the frame was sent or dropped
}

// NewLimiter returns a limiter with the rate of a Pacer.
func NewLimiter() *rate.Limiter { return rate.NewLimiter(FrameRate, frameBurst) }

// NewPacer returns a Pacer that sends nothing before Run.
func NewPacer() *Pacer {
	return &Pacer{queued: latest.NewWake(), mu: newMutex(), limit: NewLimiter()}
}

// Do waits until a frame may be sent, calls send and returns its error. If ctx ends or the pacer
// is closed before that, it does not call send and returns the cause of ctx or
// the error of Close. It never calls send after it has returned.
func (p *Pacer) Do(ctx context.Context, rank int, send func() error) error {
	p.mu.Lock()
	switch {
	case ctx.Err() != nil:
		p.mu.Unlock()
		return context.Cause(ctx)
	case p.closed != nil:
		defer p.mu.Unlock()
		return p.closed
	case p.running && len(p.queue) == 0 && p.limit.Allow():
		// No other frame waits, so no goroutine or timer is needed.
		defer p.mu.Unlock()
		return send()
	}
	t := &queuedFrame{ctx: ctx, rank: rank, seq: p.seq, send: send, done: make(chan struct{})}
	p.seq++
	heap.Push(&p.queue, t)
	p.mu.Unlock()

	p.queued.Set()
	select {
	case <-t.done:
		return t.err
	case <-ctx.Done():
		return p.withdraw(t)
	}
}

// withdraw removes a frame from the queue unless it has left already, and returns its error. Frames are sent under the lock,
// so the frame cannot be sent after withdraw has returned.
func (p *Pacer) withdraw(t *queuedFrame) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.index < 0 {
		return t.err
	}
	heap.Remove(&p.queue, t.index)
	return context.Cause(t.ctx)
}

// Run sends queued frames until ctx ends. Call Close afterwards.
func (p *Pacer) Run(ctx context.Context) {
	p.mu.Lock()
	p.running = true
	p.mu.Unlock()

	for {
		for p.next() {
		}
		var tick <-chan time.Time
		if p.waiting() {
			tick = time.After(pacerTick)
		}
		select {
		case <-ctx.Done():
			return
		case <-p.queued:
		case <-tick:
		}
	}
}

// next sends the first frame of the queue, if the rate allows, and reports whether it
// did. The lock is released between two frames.
func (p *Pacer) next() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 || !p.limit.Allow() {
		return false
	}
	t := heap.Pop(&p.queue).(*queuedFrame)
	if t.ctx.Err() != nil {
		t.err = context.Cause(t.ctx)
	} else {
		t.err = t.send()
	}
	close(t.done)
	return true
}

func (p *Pacer) waiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) > 0
}

// Close makes all waiting and all later calls of Do return err.
func (p *Pacer) Close(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = err
	for len(p.queue) > 0 {
		t := heap.Pop(&p.queue).(*queuedFrame)
		t.err = err
		close(t.done)
	}
}

// frameQueue is a heap.Interface, ordered by rank and then by seq.
type frameQueue []*queuedFrame

func (q frameQueue) Len() int { return len(q) }

func (q frameQueue) Less(i, j int) bool {
	if q[i].rank != q[j].rank {
		return q[i].rank < q[j].rank
	}
	return q[i].seq < q[j].seq
}

func (q frameQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index = i
	q[j].index = j
}

func (q *frameQueue) Push(x any) {
	t := x.(*queuedFrame)
	t.index = len(*q)
	*q = append(*q, t)
}

func (q *frameQueue) Pop() any {
	last := len(*q) - 1
	t := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	t.index = -1
	return t
}
