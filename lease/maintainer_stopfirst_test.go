package lease

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// stoppingFirst stops a hold of h1, whose function returns the given result after a second. It returns the hold of h2.
func stoppingFirst(t *testing.T, result Result, test func(end End, next *Hold)) {
	bubbleWith(t, func(c *Config) { c.StopFirst = true }, func(b *instance) {
		ctx, stop := context.WithCancelCause(context.Background())
		c, ended := b.process.Contend(ours.parts()), make(chan End)
		defer c.Close()
		go func() {
			ended <- holdWhile(ctx, c, func(ctx context.Context, h *Hold) Result {
				h.Bound(0)
				<-ctx.Done()
				time.Sleep(time.Second)
				assert.Equal(t, "h1", b.record().Node, "the owner while the function runs")
				return result
			})
		}()
		synctest.Sleep(5 * time.Second)
		o := b.second()
		next := o.holdLock(ours)
		synctest.Sleep(5 * time.Second)
		b.process.Leave()
		stop(errors.New("stopped by a test"))
		end := <-ended
		test(end, next.acquired())
		_ = next.release("done")
		require.NoError(t, o.stop())
	})
}

func TestStopFirstTransfersAfterTheUnbind(t *testing.T) {
	stoppingFirst(t, Result{}, func(end End, next *Hold) {
		assert.Equal(t, Transferred, end.Kind)
		assert.NotNil(t, end.Handover.At, "the function must not wait for ready")
		assert.Equal(t, kv.RecordHandover, next.acquired.Previous.State)
		assert.NotNil(t, next.acquired.Previous.At)
		assert.Empty(t, next.acquired.Before, "no proof is needed")
	})
}

func TestStopFirstDoesNotVouchForAFailedUnbind(t *testing.T) {
	stoppingFirst(t, Result{Unclean: true}, func(_ End, next *Hold) {
		require.Len(t, next.acquired.Before, 1)
		assert.Equal(t, "h1", next.acquired.Before[0].Node)
	})
}

// besideSilentHost holds the lock with StopFirst. The best placed other member, h9, does not answer on the wire.
func besideSilentHost(t *testing.T, test func(b *instance, h *holdCall, join func(node string, priority int))) {
	bubbleWith(t, func(c *Config) { c.StopFirst = true }, func(b *instance) {
		lock := ours
		lock.memberAnswers = func(_ context.Context, node string) bool { return node != "h9" }
		h := b.holdLock(lock)
		h.acquired()
		join := func(node string, priority int) {
			b.consul.Begin("of-"+node, sessionName)
			b.consul.Put("p/.members/"+node, string(kv.Member{Node: node, VIPs: map[string]kv.Rank{vip: {Priority: priority}}}.Encode()), "of-"+node)
			synctest.Sleep(time.Second)
		}
		join("h9", 1)
		test(b, h, join)
	})
}

func TestStopFirstReleasesInsteadOfTransferringToASilentHost(t *testing.T) {
	besideSilentHost(t, func(b *instance, h *holdCall, _ func(string, int)) {
		h.stops("stopped by a test")
		assert.Empty(t, b.consul.Get(lockKey).Session)
		assert.Empty(t, b.record().MayAnswer(), "the next owner needs no proof")
	})
}

func TestStopFirstPassesOverASilentHost(t *testing.T) {
	for node, priority := range map[string]int{
		"h3": 200,
		"h9": 2, // a member that writes its key is alive, whatever the wire says
	} {
		besideSilentHost(t, func(b *instance, h *holdCall, join func(string, int)) {
			b.drain("h1")
			synctest.Sleep(3 * time.Second)
			require.Empty(t, h.lost, "nobody else can take it")
			join(node, priority)
			require.ErrorContains(t, h.ends(Transferred), "transferred to "+node)
		})
	}
}

func TestAStopDoesNotWaitForTheRecordOfASilentHost(t *testing.T) {
	besideSilentHost(t, func(b *instance, h *holdCall, _ func(string, int)) {
		noLeader := simconsul.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool { return r.URL.Path == "/v1/txn" && noLeader(w, r) })
		b.drain("h1")
		synctest.Sleep(100 * time.Millisecond)
		began := time.Now()
		_ = h.release("stopped by a test")
		assert.Less(t, time.Since(began), 3*time.Second)
		b.consul.On(nil)
	})
}
