package hook

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

func TestAwaitIdle(t *testing.T) {
	bubble(t, hooks(time.Minute, "a"), func(r *run) {
		require.True(t, r.AwaitIdle(context.Background()))
		r.set(time.Second, errTimeout)
		began := time.Now()
		r.Post(Event{Kind: config.HookAcquired, Address: vip, Insist: true})
		soon, cancel := context.WithTimeout(context.Background(), time.Millisecond)
		defer cancel()
		require.False(t, r.AwaitIdle(soon))
		require.True(t, r.AwaitIdle(context.Background()))
		require.Equal(t, time.Second, time.Since(began), "a retry does not count")
	})
}

// An address that the previous process has acquired runs no hook, but is released like any other.
func TestDoneEvent(t *testing.T) {
	bubble(t, hooks(time.Minute, "a"), func(r *run) {
		r.Post(Event{Kind: config.HookAcquired, Address: vip, Done: true})
		r.Await(context.Background(), Event{Kind: config.HookPreRelease, Address: vip})
		synctest.Wait()
		require.Equal(t, []string{"a pre_release 0 " + vip.String()}, r.log())
	})
}
