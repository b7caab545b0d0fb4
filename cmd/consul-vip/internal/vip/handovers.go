package vip

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
)

const (
	// handoversAtOnce is how many owners a successor asks for their addresses at once, so that
	// it binds each soon after its release. The others stay with their owners meanwhile.
	handoversAtOnce = 4
	// handoverStall is how long a successor lets others go first although no address is
	// released: the owner may have died.
	handoverStall = 500 * time.Millisecond
	// readyTimeout is how long the owner waits for ready after it has transferred the
	// lock, or after a successor was ready for another address.
	readyTimeout = 500 * time.Millisecond
)

// listTime extends the timeouts of a handover where there are thousands of keys: a successor reads them
// all to learn of a transfer, and again to confirm a lock that has waited.
func (v *VIP) listTime() time.Duration {
	const perThousand, longest = 300 * time.Millisecond, 1500 * time.Millisecond
	keys, _ := v.locks.State()
	if keys == nil {
		return 0
	}
	return min(time.Duration(keys.Count/1000)*perThousand, longest)
}

// handovers keep the time without an owner short when hundreds of addresses move at once. They
// are those of all addresses of the process, and safe for concurrent use.
type handovers struct {
	owners sync.Map // by node: *arrivals, the addresses that move here from it
	ready  progress // of the successors of addresses that move away
}

// arrivals are the addresses that one owner hands over to this host. Each owner has its own semaphore: an
// owner that receives no ready for readyTimeout releases everything, even if this host is busy with
// another.
type arrivals struct {
	underWay chan struct{} // holds a value for each that has begun and not ended
	released progress
}

func (h *handovers) from(owner string) *arrivals {
	a, _ := h.owners.LoadOrStore(owner, &arrivals{underWay: make(chan struct{}, handoversAtOnce)})
	return a.(*arrivals)
}

// begin waits until this host can bind one more address soon after its owner releases it;
// first come, first served. It also returns when ctx ends, or none was released for stall. Call end
// when the address is bound.
func (h *arrivals) begin(ctx context.Context, stall time.Duration) (end func()) {
	ctx, stalled := context.WithCancel(ctx)
	defer stalled()
	// A timer in the select would send the caller to the end of the queue each time it fires.
	h.released.whenNone(ctx, time.Now(), stall, stalled)
	select {
	case h.underWay <- struct{}{}:
		return func() { <-h.underWay }
	case <-ctx.Done():
		return func() {}
	}
}

// awaitReady waits until the successor of an address is ready. It returns false if no
// successor of any address was for timeout.
func (h *handovers) awaitReady(ctx context.Context, of link.Handover, n announcer.Nonce, timeout time.Duration) bool {
	for since, running := time.Now(), true; running; since, running = h.ready.after(since) {
		if of.AwaitReady(ctx, n, timeout-time.Since(since)) {
			h.ready.made()
			return true
		}
	}
	return false
}

// progress is when a step was last made for any of many addresses.
type progress struct{ last atomic.Pointer[time.Time] }

func (p *progress) made() {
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

// whenNone calls f once there was no step for d, counted from since at the earliest, or after ctx has ended.
func (p *progress) whenNone(ctx context.Context, since time.Time, d time.Duration, f func()) {
	time.AfterFunc(d-time.Since(since), func() {
		if last, made := p.after(since); made && ctx.Err() == nil {
			p.whenNone(ctx, last, d, f)
			return
		}
		f()
	})
}
