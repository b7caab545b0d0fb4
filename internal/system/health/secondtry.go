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
// Only a service whose previous answer was quick gets a second try. If all answers are slow, a single worker would fall behind.
func hedging(try checker, delay time.Duration, postpone func()) checker {
	type answer struct {
		err  error
		took time.Duration
	}
	var quick bool
	return func(ctx context.Context) error {
		var tries sync.WaitGroup
		defer tries.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		answers := make(chan answer, 2)
		ask := func() {
			began := time.Now()
			err := try(ctx)
			answers <- answer{err, time.Since(began)}
		}
		var overdue <-chan time.Time
		if quick {
			overdue = time.After(delay)
		}
		tries.Go(ask)
		var a answer
		select {
		case a = <-answers:
		case <-overdue:
			postpone()
			tries.Go(ask)
			a = <-answers
			if a.err != nil {
				a = <-answers
			}
		}
		quick = a.took < delay && ctx.Err() == nil
		return a.err
	}
}
