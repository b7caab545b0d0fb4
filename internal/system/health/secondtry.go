package health

import (
	"context"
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
// A service that was slow in the previous run gets no second try, or a proxy on which every other request hangs would always pass.
//
// A single worker answers the first try first, and then serves the second even if its client has left. A further try would queue
// behind that one, and time out. So an unanswered second try goes on, and counts as the try of the next run. It ends with life at the latest.
func hedging(life context.Context, try checker, delay time.Duration, postpone func()) checker {
	var (
		quick   bool
		pending *attempt // the second try of the previous run, if the first has passed before it
	)
	return func(ctx context.Context) error {
		if left := pending; left != nil {
			pending = nil
			if !left.ended() {
				return left.await(ctx)
			}
		}
		began := time.Now()
		defer func() { quick = time.Since(began) < delay }()
		if !quick {
			return try(ctx)
		}
		first := begin(ctx, try)
		defer first.stop()
		select {
		case <-first.done:
			return first.err
		case <-time.After(delay):
		}
		postpone()
		second := begin(life, try)
		select {
		case <-first.done:
			if first.err != nil {
				return second.await(ctx)
			}
			pending = second
			return nil
		case <-second.done:
			if second.err != nil {
				return first.await(ctx)
			}
			return nil
		}
	}
}

// An attempt is a try that runs in a goroutine.
type attempt struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done closes
}

func begin(ctx context.Context, try checker) *attempt {
	ctx, cancel := context.WithCancel(ctx)
	a := &attempt{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(a.done)
		defer cancel()
		a.err = try(ctx)
	}()
	return a
}

func (a *attempt) ended() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// await returns the result. It cancels the try when ctx ends.
func (a *attempt) await(ctx context.Context) error {
	defer context.AfterFunc(ctx, a.cancel)()
	<-a.done
	return a.err
}

// stop cancels the try, and joins its goroutine.
func (a *attempt) stop() {
	a.cancel()
	<-a.done
}
