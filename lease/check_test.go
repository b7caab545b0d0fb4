package lease

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

const (
	refresh  = "/v1/agent/check/update/"
	register = "/v1/agent/service/register"
)

// refreshes runs test with an owner and a function that counts the tries to refresh
// its check since the last call.
func refreshes(t *testing.T, test func(b *instance, tries func() int)) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		last := 0
		tries := func() int {
			synctest.Wait()
			all := b.consul.Count("PUT " + refresh)
			defer func() { last = all }()
			return all - last
		}
		tries()
		test(b, tries)
		require.Empty(t, h.lost)
		h.stops("done")
	})
}

func TestCheckIsRefreshedTwiceASecond(t *testing.T) {
	refreshes(t, func(_ *instance, tries func() int) {
		synctest.Sleep(time.Minute)
		assert.InDelta(t, 120, tries(), 1)
	})
}

// A restarted Consul agent must get a refresh before it reports the expired check to the servers.
func TestCheckIsRetriedSoon(t *testing.T) {
	refreshes(t, func(b *instance, tries func() int) {
		b.consul.On(simconsul.Only(refresh, func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) }))
		synctest.Sleep(time.Second) // until the first refresh has failed
		tries()
		synctest.Sleep(time.Minute)
		n := tries()
		assert.GreaterOrEqual(t, n, 600, "at least every 100 ms, however long it takes")
		assert.LessOrEqual(t, n, 1200, "at most every 50 ms")
		b.consul.On(nil)
		synctest.Sleep(100 * time.Millisecond)
		assert.Equal(t, 1, tries(), "a success ends it")
	})
}

func TestHangingRefreshDoesNotDelayTheNextOne(t *testing.T) {
	refreshes(t, func(b *instance, tries func() int) {
		b.consul.On(simconsul.Only(refresh, b.consul.OrHang(nil)))
		synctest.Sleep(10 * time.Second)
		assert.GreaterOrEqual(t, tries(), 8)
		b.consul.On(nil)
		synctest.Sleep(1100 * time.Millisecond)
		tries()
		synctest.Sleep(time.Second)
		assert.InDelta(t, 2, tries(), 1)
	})
}

func TestCheckRetriesSlowDownAfterLastingErrors(t *testing.T) {
	refreshes(t, func(b *instance, tries func() int) {
		b.consul.On(simconsul.Only(refresh, simconsul.Answer(403, "text/plain", "Permission denied")))
		synctest.Sleep(2 * time.Second)
		assert.Greater(t, tries(), 10)
		synctest.Sleep(5 * time.Second)
		tries()
		synctest.Sleep(time.Minute)
		assert.InDelta(t, 120, tries(), 1)
	})
}

// A Consul agent that starts tells the servers of an expired check some 30 ms after it begins
// to listen.
func TestCheckRetriesRefusedConnectionQuickly(t *testing.T) {
	c := ttlCheck{process: &Process{cfg: Config{CheckTTL: 3 * time.Second}}}
	refused := fmt.Errorf("refreshing: %w", &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", unix.ECONNREFUSED)})
	for range 100 {
		assert.LessOrEqual(t, c.pause(refused, time.Second), connectRetry)
		assert.Greater(t, c.pause(refused, time.Minute), connectRetry, "it is away for good")
		assert.Greater(t, c.pause(context.DeadlineExceeded, time.Second), connectRetry, "a try that takes a while")
	}
}

func TestCheckRegistersAgainWhenConsulHasLostTheService(t *testing.T) {
	refreshes(t, func(b *instance, tries func() int) {
		before := b.consul.Count("PUT " + register)
		unknown := simconsul.Only(refresh, simconsul.Answer(404, "text/plain", "Unknown check ID"))
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
			if b.consul.Count("PUT "+register) == before {
				return unknown(w, r)
			}
			return false
		})
		synctest.Sleep(600 * time.Millisecond)
		assert.Equal(t, before+1, b.consul.Count("PUT "+register))
		assert.LessOrEqual(t, tries(), 3)
	})
}
