package netif

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/liveness"
)

// Watch is stuck if nobody takes its events, and only then.
func TestTheWatchIsStuck(t *testing.T) {
	h := newHost(t)
	h.Loops = liveness.New()
	events := make(chan Event)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- h.Watch(ctx, events) }()
	require.Eventually(t, func() bool { return len(h.Loops.Stuck()) == 1 }, watchdogPeriod+eventTimeout, 100*time.Millisecond)
	go func() {
		for range events {
		}
	}()
	require.Eventually(t, func() bool { return len(h.Loops.Stuck()) == 0 }, eventTimeout, 10*time.Millisecond)
	cancel()
	require.NoError(t, <-ended)
	close(events)
}
