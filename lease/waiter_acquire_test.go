package lease

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/consul"
)

// Tests of writes that wait for their turn, as they do behind those of thousands of other locks.

// busyFor is how long other writes occupy the connections.
const busyFor = 3 * time.Second

// occupy has other writes occupy both connections, and counts the transactions that write the lock.
func (b *instance) occupy() (writes *atomic.Int64) {
	b.contender(ours)
	synctest.Sleep(10 * time.Second) // the start is over
	writes = new(atomic.Int64)
	b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Path != "/v1/txn":
		case strings.Contains(body(r), lockKey):
			writes.Add(1)
		case strings.Contains(body(r), "slow"):
			time.Sleep(busyFor)
		}
		return false
	})
	for range 2 {
		go func() { _, _ = b.process.consul.Commit(context.Background(), consul.Set("slow", nil)) }()
		synctest.Wait()
	}
	return writes
}

func TestAnObsoleteAcquisitionIsNotSent(t *testing.T) {
	bubble(t, func(b *instance) {
		writes := b.occupy()
		h := b.hold()
		synctest.Sleep(busyFor / 2)
		b.foreign()
		synctest.Sleep(busyFor)
		assert.Zero(t, writes.Load())
		b.consul.Destroy("foreign")
		h.acquired()
		h.stops("done")
	})
}

// A new lock counts as confirmed when its write was sent, and not when that write was queued.
func TestALockIsKnownAsOfWhenItsWriteLeft(t *testing.T) {
	bubble(t, func(b *instance) {
		b.occupy()
		b.consul.Delay(func(r *http.Request) {
			if r.Method == http.MethodGet {
				time.Sleep(time.Second) // the watch tells nothing meanwhile
			}
		})
		h := b.hold()
		held := h.acquired()
		require.Equal(t, busyFor, held.acquired.Committed)
		known, _ := held.known.Get()
		assert.Equal(t, held.Now(), known)
		h.stops("done")
	})
}
