package vip

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/link"
)

// Addresses stay with their owner until this host can bind them soon, unless the owner has
// died.
func TestHandoversBeginInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := new(handovers).from("h2"), 0
		const all = handoversAtOnce + 16
		ends := make(chan func(), all)
		for range all {
			go func() { ends <- h.begin(t.Context(), handoverStall, func() {}) }()
		}
		count := func() int {
			synctest.Wait()
			return began + len(ends)
		}
		assert.Equal(t, handoversAtOnce, count())
		for i := 1; i <= 8; i++ {
			time.Sleep(handoverStall / 2)
			h.released.note()
			(<-ends)()
			began++
			assert.Equal(t, handoversAtOnce+i, count())
		}
		time.Sleep(handoverStall - time.Nanosecond)
		assert.Equal(t, handoversAtOnce+8, count())
		time.Sleep(time.Nanosecond)
		assert.Equal(t, all, count())
	})
}

// Queued handovers confirm their locks in advance and together, so that they need not wait for Consul when their turn comes.
func TestHandoversConfirmAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const all, request = handoversAhead, 100 * time.Millisecond
		h, began := new(handovers).from("h2"), time.Now()
		var handingOver sync.WaitGroup
		for range all {
			confirmed := false
			handingOver.Go(func() {
				h.begin(t.Context(), handoverStall, func() {
					if !confirmed {
						time.Sleep(request)
					}
					confirmed = true
				})()
			})
		}
		handingOver.Wait()
		assert.Equal(t, request, time.Since(began))
	})
}

// A finished handover frees its places in the queue, so no later one waits, however many the process has seen.
func TestFinishedHandoversDelayNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := new(handovers), time.Now()
		for range 2 * handoversAhead {
			end := h.from("h2").begin(t.Context(), handoverStall, func() {})
			end()
		}
		assert.Zero(t, time.Since(began))
	})
}

func TestHandoverDoesNotBeginAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := new(handovers).from("h2")
		for range handoversAtOnce {
			h.begin(t.Context(), handoverStall, func() {})
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		h.begin(ctx, handoverStall, func() {})()
		assert.Zero(t, time.Since(began))
	})
}

// readyAfter is the handover of an address whose successor is ready after a time.
type readyAfter struct {
	link.Handover
	at time.Time
}

func (r readyAfter) AwaitReady(_ context.Context, _ announcer.Nonce, timeout time.Duration) bool {
	time.Sleep(min(timeout, time.Until(r.at)))
	return !time.Now().Before(r.at)
}

// The owner waits for a busy successor, but not for one that has died.
func TestOwnerWaitsWhileSuccessorsAreReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := new(handovers), time.Now()
		ready := make(chan time.Duration, 11)
		await := func(after time.Duration) {
			if h.awaitReady(t.Context(), readyAfter{at: began.Add(after)}, announcer.Nonce{}, readyTimeout) {
				ready <- after
			} else {
				ready <- -time.Since(began)
			}
		}
		for i := range time.Duration(10) {
			go await((i + 1) * readyTimeout * 9 / 10)
		}
		go await(time.Hour)
		for i := range time.Duration(10) {
			assert.Equal(t, (i+1)*readyTimeout*9/10, <-ready)
		}
		assert.Equal(t, -10*readyTimeout, <-ready)
	})
}

// Handovers begin in FIFO order. Otherwise an address could wait until its lifetime at the owner ends.
func TestHandoversBeginInTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 50
		h, began := new(handovers).from("h2"), make(chan int, n)
		for i := range n {
			go func() {
				defer h.begin(t.Context(), handoverStall, func() {})()
				began <- i
				time.Sleep(handoverStall / 3)
				h.released.note()
			}()
			time.Sleep(time.Millisecond)
		}
		for i := range n {
			assert.Equal(t, i, <-began)
		}
		time.Sleep(handoverStall)
	})
}
