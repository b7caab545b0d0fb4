package lease

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/state"
)

// stoppingFirst stops a hold of h1, whose function leaves the lock so after a second, and returns the hold of h2.
func stoppingFirst(t *testing.T, left Left, test func(end End, next *Held)) {
	bubbleWith(t, func(c *Config) { c.StopFirst = true }, func(b *instance) {
		ctx, stop := context.WithCancelCause(context.Background())
		c, ended := b.keeper.Contend(ours), make(chan End)
		defer c.Close()
		go func() {
			ended <- c.Hold(ctx, func(ctx context.Context, h *Held) Left {
				h.Bound(0)
				<-ctx.Done()
				time.Sleep(time.Second)
				assert.Equal(t, "h1", b.record().Node, "the owner while the function runs")
				return left
			})
		}()
		sleep(5 * time.Second)
		o := b.second()
		next := o.holdLock(ours)
		sleep(5 * time.Second)
		b.keeper.Leave()
		stop(errors.New("stopped by a test"))
		end := <-ended
		test(end, next.acquired())
		_ = next.release("done")
		require.NoError(t, o.stop())
	})
}

func TestStopFirstTransfersAfterTheUnbind(t *testing.T) {
	stoppingFirst(t, Left{}, func(end End, next *Held) {
		assert.Equal(t, Transferred, end.Kind)
		assert.NotNil(t, end.Handover.At, "the function must not wait for ready")
		assert.Equal(t, state.RecordHandover, next.Previous.State)
		assert.NotNil(t, next.Previous.At)
		assert.Empty(t, next.Before, "no proof is needed")
	})
}

func TestStopFirstDoesNotVouchForAFailedUnbind(t *testing.T) {
	stoppingFirst(t, Left{Unclean: true}, func(_ End, next *Held) {
		require.Len(t, next.Before, 1)
		assert.Equal(t, "h1", next.Before[0].Node)
	})
}
