package health

import (
	"context"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

// retrying confirms a failure by a second try after a pause, unless the run's time is up. A service that failed the previous
// run gets no second try, so a lasting failure does not double the requests.
func retrying(try checker, pause time.Duration) checker {
	var failing bool
	return func(ctx context.Context) error {
		err := try(ctx)
		if err != nil && !failing && clock.Sleep(ctx, pause) {
			err = try(ctx)
		}
		failing = err != nil
		return err
	}
}

// hedging starts a second try beside one that has no result after a delay, and passes if either does. So a single slow request
// fails no run, and a hang is noticed no later. With the second try it calls postpone, because a site's rate limit counts that request too.
//
// A service that was slow in the previous run gets no second try. A single worker would fall behind, and a proxy on which every
// other request hangs would always pass.
func hedging(try checker, delay time.Duration, postpone func()) checker {
	var quick bool
	return func(ctx context.Context) error {
		began := time.Now()
		defer func() { quick = time.Since(began) < delay }()
		if !quick {
			return try(ctx)
		}
		var tries sync.WaitGroup
		defer tries.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results := make(chan error, 2)
		ask := func() { results <- try(ctx) }
		tries.Go(ask)
		select {
		case err := <-results:
			return err
		case <-time.After(delay):
		}
		postpone()
		tries.Go(ask)
		if <-results == nil {
			return nil
		}
		return <-results
	}
}
