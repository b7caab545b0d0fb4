package vip

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/link"
)

const (
	// handoversAtOnce limits concurrent handovers from one owner, so that the successor binds each address soon
	// after its release. The owner serves the others meanwhile.
	handoversAtOnce = 8
	// handoversAhead is how many of the queued handovers confirm their locks in advance, in shared requests.
	handoversAhead = 64
	// handoverStall is how long a handover stays queued while no address is released: the owner may have died.
	handoverStall = 500 * time.Millisecond
	// readyTimeout is how long the owner waits for ready after it has transferred the lock. A ready for any other
	// address starts the time anew.
	readyTimeout = 500 * time.Millisecond
)

// semaphore has an element for each goroutine that holds it.
type semaphore chan struct{}

// acquire waits for the semaphore until ctx ends. Call release in both cases.
func (s semaphore) acquire(ctx context.Context) (release func()) {
	select {
	case s <- struct{}{}:
		return func() { <-s }
	case <-ctx.Done():
		return func() {}
	}
}

// handovers paces the handovers of a process, which keeps each gap short when hundreds of addresses move at once.
// It is safe for concurrent use.
type handovers struct {
	owners sync.Map // by node: *arrivals, the addresses that move here from it
	ready  progress // of the successors of addresses that move away
}

// arrivals are the addresses that one owner hands over to this host. Each owner has its own semaphores, because an
// owner that receives no ready for readyTimeout releases everything.
type arrivals struct {
	ahead, underWay semaphore
	released        progress
}

func (h *handovers) from(owner string) *arrivals {
	a, _ := h.owners.LoadOrStore(owner, &arrivals{ahead: make(semaphore, handoversAhead), underWay: make(semaphore, handoversAtOnce)})
	return a.(*arrivals)
}

// begin acquires the semaphores ahead and underWay, in FIFO order, and calls confirm after each. It stops waiting
// when ctx ends, or when no address was released for stall. Call end when the address is bound.
func (h *arrivals) begin(ctx context.Context, stall time.Duration, confirm func()) (end func()) {
	ctx, stalled := context.WithCancel(ctx)
	defer stalled()
	// A timer in the select would send the caller to the end of the queue each time it fires.
	h.released.whenNone(ctx, time.Now(), stall, stalled)
	leave := h.ahead.acquire(ctx)
	confirm()
	end = h.underWay.acquire(ctx)
	leave()
	confirm()
	return end
}

// awaitReady waits for the successor's ready. It returns false if none arrives, for any address, for timeout.
func (h *handovers) awaitReady(ctx context.Context, of link.Handover, n announcer.Nonce, timeout time.Duration) bool {
	for since, running := time.Now(), true; running; since, running = h.ready.after(since) {
		if of.AwaitReady(ctx, n, timeout-time.Since(since)) {
			h.ready.note()
			return true
		}
	}
	return false
}

// progress is when a step was last made for any of many addresses.
type progress struct{ last atomic.Pointer[time.Time] }

// note records a step.
func (p *progress) note() {
	now := time.Now()
	p.last.Store(&now)
}

// after returns the time of the last step, if there was one after t.
func (p *progress) after(t time.Time) (last time.Time, made bool) {
	if last := p.last.Load(); last != nil && last.After(t) {
		return *last, true
	}
	return t, false
}

// whenNone calls f once no step was made for d after since, or after ctx has ended.
func (p *progress) whenNone(ctx context.Context, since time.Time, d time.Duration, f func()) {
	time.AfterFunc(d-time.Since(since), func() {
		if last, made := p.after(since); made && ctx.Err() == nil {
			p.whenNone(ctx, last, d, f)
			return
		}
		f()
	})
}
