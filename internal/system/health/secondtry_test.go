package health

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

const ms = time.Millisecond

// answers returns a try that has a result after some time.
func answers(after time.Duration, result error) checker {
	return func(ctx context.Context) error {
		if !clock.Sleep(ctx, after) {
			return ctx.Err()
		}
		return result
	}
}

var (
	errDown = errors.New("refused")

	passes  = answers(0, nil)
	refuses = answers(0, errDown)
	hangs   = answers(time.Hour, nil)
)

// A step is a run of a check with a timeout of 1.5 s.
type step struct {
	name   string
	tries  []checker // all that the run must make
	takes  time.Duration
	reason string
}

// runSteps runs one check, which wrap makes of the steps' tries.
func runSteps(t *testing.T, wrap func(ctx context.Context, try checker) checker, steps []step) {
	synctest.Test(t, func(t *testing.T) {
		tries := make(chan checker, 2)
		check := wrap(t.Context(), func(ctx context.Context) error {
			select {
			case try := <-tries:
				return try(ctx)
			default:
				t.Error("one try too many")
				return nil
			}
		})
		for _, step := range steps {
			for _, try := range step.tries {
				tries <- try
			}
			began := time.Now()
			err := runOnce(t.Context(), config.Check{Timeout: 1500 * ms}, check)
			require.Equal(t, step.reason, fmt.Sprint(err), step.name)
			require.Equal(t, step.takes, time.Since(began), step.name)
			require.Empty(t, tries, step.name)
		}
	})
}

func TestRetry(t *testing.T) {
	runSteps(t, func(_ context.Context, try checker) checker { return retrying(try, 20*ms) }, []step{
		{"a healthy service", []checker{passes}, 0, "<nil>"},
		{"one failed request", []checker{refuses, passes}, 20 * ms, "<nil>"},
		{"a crash", []checker{refuses, refuses}, 20 * ms, "refused"},
		{"it stays down", []checker{refuses}, 0, "refused"},
		{"it is back", []checker{passes}, 0, "<nil>"},
		{"a hang", []checker{hangs}, 1500 * ms, "timed out after 1.5s"},
		{"it is back again", []checker{passes}, 0, "<nil>"},
		{"the second try hangs", []checker{refuses, hangs}, 1500 * ms, "timed out after 1.5s"},
	})
}

func TestHedge(t *testing.T) {
	slow := answers(1200*ms, nil)
	postponed := 0
	wrap := func(ctx context.Context, try checker) checker {
		return hedging(ctx, try, time.Second, func() { postponed++ })
	}
	runSteps(t, wrap, []step{
		{"a site that is slow from the start", []checker{slow}, 1200 * ms, "<nil>"},
		{"it is quick", []checker{answers(999*ms, nil)}, 999 * ms, "<nil>"},
		{"one slow request", []checker{hangs, answers(10*ms, nil)}, 1010 * ms, "<nil>"},
		{"another in the next run", []checker{hangs}, 1500 * ms, "timed out after 1.5s"},
		{"it is quick again", []checker{passes}, 0, "<nil>"},
		{"the first request fails late", []checker{answers(1100*ms, errDown), answers(200*ms, nil)}, 1200 * ms, "<nil>"},
		{"it is quick once more", []checker{passes}, 0, "<nil>"},
		{"the site turns slow, and refuses a second request", []checker{slow, refuses}, 1200 * ms, "<nil>"},
		{"it stays slow", []checker{slow}, 1200 * ms, "<nil>"},
		{"a crash", []checker{refuses}, 0, "refused"},
		{"both requests fail", []checker{answers(1100*ms, errDown), refuses}, 1100 * ms, "refused"},
		{"it is quick", []checker{passes}, 0, "<nil>"},
		{"a single worker turns slow", []checker{slow, answers(1400*ms, nil)}, 1200 * ms, "<nil>"},
		{"the next run waits for that second request", nil, 1200 * ms, "<nil>"},
		{"the worker has caught up", []checker{slow}, 1200 * ms, "<nil>"},
		{"it is quick", []checker{passes}, 0, "<nil>"},
		{"the site hangs after a slow answer", []checker{slow, hangs}, 1200 * ms, "<nil>"},
		{"the next run notices that", nil, 1500 * ms, "timed out after 1.5s"},
		{"it is back", []checker{passes}, 0, "<nil>"},
		{"a hang", []checker{hangs, hangs}, 1500 * ms, "timed out after 1.5s"},
		{"it still hangs", []checker{hangs}, 1500 * ms, "timed out after 1.5s"},
	})
	require.Equal(t, 7, postponed, "second requests that have postponed the next run")
}

// Its requests would otherwise pile up, until one times out.
func TestSingleWorkerNeverFallsBehind(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, page := range map[string]func(since time.Duration) (takes time.Duration, err error){
		"its time varies": func(time.Duration) (time.Duration, error) { return time.Duration(700+random.IntN(790)) * ms, nil },
		"it has slow spells": func(since time.Duration) (time.Duration, error) {
			if since%time.Minute > 55*time.Second {
				return 1300 * ms, nil
			}
			return 50 * ms, nil
		},
		"it is slow, and restarts": func(since time.Duration) (time.Duration, error) {
			if since%time.Minute > 55*time.Second {
				return 0, errDown
			}
			return 1300 * ms, nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var (
				mu    sync.Mutex
				began = time.Now()
				idle  = began
			)
			try := func(ctx context.Context) error {
				mu.Lock()
				takes, err := page(time.Since(began))
				takes += max(time.Until(idle), 0)
				idle = time.Now().Add(takes)
				mu.Unlock()
				return answers(takes, err)(ctx)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			c := config.Check{Interval: time.Second, Timeout: 1500 * ms, Rise: 1, Fall: 1}
			next := time.NewTimer(0)
			run := hedging(ctx, try, time.Second, func() { next.Reset(c.Interval) })
			follow(ctx, c, run, next, State{}, func(s State) { require.NotContains(t, s.Reason, "timed out", name) })
		})
	}
}

// A rate limit counts the second request, so the next run keeps its distance.
func TestIntervalCountsFromTheSecondRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var (
			mu    sync.Mutex
			asked []time.Duration
		)
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			mu.Lock()
			asked = append(asked, time.Since(began))
			hanging := len(asked) > 2
			mu.Unlock()
			if hanging {
				return nil, hangs(ctx)
			}
			return nil, errDown
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		c := config.Check{HTTP: "http://127.0.0.1/", Interval: time.Second, Timeout: 1500 * ms, Retry: 20 * ms, Rise: 1, Fall: 1}
		Check(ctx, c, nil, nil, dial, State{}, func(State) {})
		synctest.Wait()
		require.Equal(t, []time.Duration{0, 20 * ms, 1000 * ms, 2000 * ms, 3000 * ms, 4500 * ms}, asked)
	})
}
