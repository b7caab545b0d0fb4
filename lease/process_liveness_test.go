package lease

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/liveness"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// names of the loops that are stuck.
func stuck(l *liveness.Loops) (names []string) {
	for _, s := range l.Stuck() {
		names = append(names, s.Name)
	}
	return names
}

// No loop counts as stuck, whether Consul answers or not.
func TestLoopsAreNotStuckInAnOutage(t *testing.T) {
	var loops *liveness.Loops
	bubbleWith(t, func(c *Config) { loops = liveness.New(); c.Loops = loops }, func(b *instance) {
		for range 10 {
			synctest.Sleep(time.Minute)
			require.Empty(t, stuck(loops))
		}
		b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool { <-r.Context().Done(); return true })
		for range 100 {
			synctest.Sleep(11 * time.Second)
			require.Empty(t, stuck(loops), "Consul is silent")
		}
		b.consul.On(nil)
	})
}

func TestTheRenewalIsStuck(t *testing.T) {
	var loops *liveness.Loops
	var release chan struct{}
	stuckRenewal := func(c *Config) {
		loops, release = liveness.New(), make(chan struct{})
		c.Loops, c.Renewed = loops, func(time.Duration) { <-release }
	}
	bubbleWith(t, stuckRenewal, func(*instance) {
		synctest.Sleep(time.Minute)
		require.Equal(t, []string{"session"}, stuck(loops))
		close(release)
		synctest.Sleep(time.Second)
		require.Empty(t, stuck(loops))
	})
}

// blocked is a log whose writes can be made to block, like a pipe that nobody reads.
type blocked struct {
	full    atomic.Bool
	release chan struct{}
}

func (l *blocked) Write(p []byte) (int, error) {
	if l.full.Load() {
		<-l.release
	}
	return len(p), nil
}

func TestTheWatchIsStuck(t *testing.T) {
	out := &blocked{}
	var loops *liveness.Loops
	stuckLog := func(c *Config) {
		loops, out.release = liveness.New(), make(chan struct{})
		c.Loops, c.Logger = loops, hclog.New(&hclog.LoggerOptions{Output: out})
	}
	bubbleWith(t, stuckLog, func(b *instance) {
		synctest.Sleep(time.Minute)
		require.Empty(t, stuck(loops))
		out.full.Store(true)
		b.consul.On(simconsul.Only("/v1/kv/p/", simconsul.Answer(http.StatusInternalServerError, "text/plain", "")))
		synctest.Sleep(time.Minute)
		require.Equal(t, []string{"watch"}, stuck(loops))
		b.consul.On(nil)
		close(out.release)
		synctest.Sleep(10 * time.Second)
		require.Empty(t, stuck(loops))
	})
}
