package agent

import (
	"context"
	"sync"
)

// background runs the goroutines that VIPs depend on. They end after the last VIP, which needs them to
// release its address.
type background struct {
	ctx    context.Context
	cancel context.CancelFunc
	all    sync.WaitGroup
	failed chan error // received by the loop
}

func newBackground() *background {
	ctx, cancel := context.WithCancel(context.Background())
	return &background{ctx: ctx, cancel: cancel, failed: make(chan error)}
}

// run starts a goroutine. Its context ends with stop, or when all end.
func (b *background) run(f func(context.Context)) (stop context.CancelFunc) {
	ctx, stop := context.WithCancel(b.ctx)
	b.all.Go(func() { f(ctx) })
	return stop
}

// spawn is run for a goroutine that can fail. An error before the end of its context goes to the loop.
func (b *background) spawn(f func(context.Context) error) (stop context.CancelFunc) {
	return b.run(func(ctx context.Context) {
		if err := f(ctx); err != nil && ctx.Err() == nil {
			select {
			case b.failed <- err:
			case <-b.ctx.Done(): // the loop has returned
			}
		}
	})
}

// stop ends all goroutines and waits for them.
func (b *background) stop() {
	b.cancel()
	b.all.Wait()
}
