package lease

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
)

// stopHolding has b hold n locks that a second member contends for, lets Consul be slow, and stops b. It returns
// how many holds have ended in each way.
func stopHolding(b *instance, n int, slow func(*http.Request)) map[EndKind]int {
	ends := make(chan EndKind, 2*n)
	holdAll := func(on *instance) (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		var holding sync.WaitGroup
		for i := range n {
			c := on.process.Contend(testLock{Name: strconv.Itoa(i)}.parts())
			holding.Go(func() { ends <- holdWhile(ctx, c, serveUntilTheEnd).Kind })
		}
		synctest.Sleep(5 * time.Second)
		return func() { on.process.Leave(); cancel(); holding.Wait() }
	}
	stop := holdAll(b)
	o := b.second()
	stopSecond := holdAll(o)
	b.consul.Delay(slow)
	stop()
	count := map[EndKind]int{}
	for range n {
		count[<-ends]++
	}
	b.consul.Delay(nil)
	synctest.Sleep(time.Second)
	stopSecond()
	assert.NoError(b.t, o.stop())
	return count
}

// Consul needs two seconds for all transfers.
func TestManyLocksAreAllTransferredAtAStop(t *testing.T) {
	bubble(t, func(b *instance) {
		const n = 4 * transfersPerTimeout
		assert.Equal(b.t, map[EndKind]int{Transferred: n}, stopHolding(b, n, func(r *http.Request) {
			if r.URL.Path == "/v1/txn" {
				time.Sleep(400 * time.Millisecond)
			}
		}))
	})
}

// A transfer that was sent may have been committed. If its hold ended as stopped, the address would be unbound
// without a released frame, and wait at the successor behind all those that are still served.
func TestAStopTreatsAnUnansweredTransferAsDone(t *testing.T) {
	// The write is slow to report its timeout, as on a busy machine.
	log := hclog.New(&hclog.LoggerOptions{Mutex: hclog.NoopLocker{}, Exclude: func(_ hclog.Level, message string, _ ...any) bool {
		if strings.HasPrefix(message, "transferring the lock") {
			time.Sleep(time.Millisecond)
		}
		return true
	}})
	bubbleLogging(t, log, func(b *instance) {
		assert.Equal(b.t, map[EndKind]int{Transferred: 1}, stopHolding(b, 1, func(r *http.Request) {
			if r.URL.Path == "/v1/txn" || r.URL.Query().Has("recurse") {
				time.Sleep(2 * transferTimeout)
			}
		}))
	})
}

func serveUntilTheEnd(ctx context.Context, held *Hold) Result {
	held.Bound(0)
	<-ctx.Done()
	return Result{}
}
