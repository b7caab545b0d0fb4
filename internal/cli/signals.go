//go:build linux

package cli

import (
	"context"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/config"
)

// signals receives the signals that tell a running agent to change something.
type signals struct {
	// hangups has room for one SIGHUP: a reload covers every SIGHUP sent before it.
	hangups chan os.Signal
	// prioritySteps receives SIGUSR1 and SIGUSR2. Each counts, so it has room for a burst.
	prioritySteps chan os.Signal
}

func newSignals() signals {
	return signals{hangups: make(chan os.Signal, 1), prioritySteps: make(chan os.Signal, 16)}
}

// catchSignals catches the signals until restore is called. A signal that is not
// caught ends the process, so the agent calls this before anything else.
func catchSignals() (s signals, restore func()) {
	s = newSignals()
	signal.Notify(s.hangups, unix.SIGHUP)
	signal.Notify(s.prioritySteps, unix.SIGUSR1, unix.SIGUSR2)
	return s, func() {
		signal.Stop(s.hangups)
		signal.Stop(s.prioritySteps)
	}
}

// configs starts a goroutine that calls load after each SIGHUP and sends the
// result, or its error. The goroutine ends with ctx or stop; stop waits for it, but not
// for a load that has begun: a file may never answer, and the process must end.
func (s signals) configs(ctx context.Context, load func() (*config.Config, error)) (loaded <-chan *config.Config, refused <-chan error, stop func()) {
	configs := make(chan *config.Config)
	errs := make(chan error)
	return configs, errs, background(ctx, func(ctx context.Context) {
		for {
			select {
			case <-s.hangups:
			case <-ctx.Done():
				return
			}
			var (
				cfg  *config.Config
				err  error
				read = make(chan struct{})
			)
			go func() {
				defer close(read)
				cfg, err = load()
			}()
			select {
			case <-read:
			case <-ctx.Done():
				return
			}
			// The channel that does not apply is nil, so its case never runs.
			to := configs
			var failed chan error
			if err != nil {
				to = nil
				failed = errs
			}
			select {
			case to <- cfg:
			case failed <- err:
			case <-ctx.Done():
				return
			}
		}
	})
}

// priorities starts a goroutine that adds up the priority steps and sends the
// sum, unless it is zero, as soon as the receiver is ready. The goroutine ends
// with ctx or stop; stop waits for it.
func (s signals) priorities(ctx context.Context) (deltas <-chan int, stop func()) {
	sums := make(chan int)
	return sums, background(ctx, func(ctx context.Context) {
		sum := 0
		for {
			var ready chan int // nil, and so never ready, while the sum is zero
			if sum != 0 {
				ready = sums
			}
			select {
			case sig := <-s.prioritySteps:
				sum += priorityStep(sig)
			case ready <- sum:
				sum = 0
			case <-ctx.Done():
				return
			}
		}
	})
}

// priorityStep is the number that a signal adds to the priority. A lower number
// is a better priority.
func priorityStep(sig os.Signal) int {
	if sig == unix.SIGUSR1 {
		return -1
	}
	return 1
}
