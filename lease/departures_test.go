package lease

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Consul needs two seconds for all transfers, and each has one.
func TestManyLocksAreAllTransferredAtAStop(t *testing.T) {
	bubble(t, func(b *instance) {
		const n = 3 * departuresAtOnce
		ends := make(chan Kind, 2*n)
		holdAll := func(on *instance) (stop func()) {
			ctx, cancel := context.WithCancel(context.Background())
			var holding sync.WaitGroup
			for i := range n {
				c := on.keeper.Contend(Lock{Name: strconv.Itoa(i)})
				holding.Go(func() { ends <- c.Hold(ctx, serveUntilTheEnd).Kind })
			}
			sleep(5 * time.Second)
			return func() { on.keeper.Leave(); cancel(); holding.Wait() }
		}
		stop := holdAll(b)
		o := b.second()
		stopSecond := holdAll(o)
		b.consul.Delay(func(r *http.Request) {
			if r.URL.Path == "/v1/txn" {
				time.Sleep(130 * time.Millisecond)
			}
		})
		stop()
		count := map[Kind]int{}
		for range n {
			count[<-ends]++
		}
		assert.Equal(b.t, map[Kind]int{Transferred: n}, count)
		b.consul.Delay(nil)
		sleep(time.Second)
		stopSecond()
		assert.NoError(b.t, o.stop())
	})
}

func serveUntilTheEnd(ctx context.Context, held *Held) Left {
	held.Bound(0)
	<-ctx.Done()
	return Left{}
}
