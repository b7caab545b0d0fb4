package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// untilStopSignal returns a context that ends with SIGTERM or SIGINT and names
// the signal in its cause. Call stop to free its goroutine, which it waits for;
// it also ends the context. After a signal the process is about to exit, and a second one
// does not change its exit code.
func untilStopSignal() (ctx context.Context, stop func()) {
	return untilSignal(syscall.SIGTERM, syscall.SIGINT)
}

func untilSignal(signals ...os.Signal) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, signals...)
	join := background(ctx, func(ctx context.Context) {
		select {
		case sig := <-caught:
			cancel(cause.Signal.Wrap(fmt.Errorf("stopped by signal: %s", sig)))
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		if ctx.Err() == nil {
			signal.Stop(caught)
		}
		cancel(errors.New("done"))
		join()
	}
}

// background calls run in a goroutine. stop ends the context of run and waits
// until run has returned.
func background(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
