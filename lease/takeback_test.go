package lease

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// withDeadSuccessor holds the lock beside a member h2 that never acts, and ends the hold by leave. After the
// transfer it calls meanwhile, and reports the successor as silent.
func withDeadSuccessor(b *instance, leave func(stop func()), meanwhile func()) {
	b.consul.Begin("s2", sessionName)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	end := b.contender(ours).Hold(ctx, func(ctx context.Context, h *Held) Left {
		h.Bound(0)
		member := state.Member{Node: "h2", Session: "s2", VIPs: map[string]int{ours.Name: 100}}
		b.consul.Put("p/.members/h2", string(member.Encode()), "s2")
		time.Sleep(time.Second)
		leave(stop)
		<-ctx.Done()
		time.Sleep(500 * time.Millisecond)
		meanwhile()
		return Left{SuccessorSilent: true}
	})
	require.Equal(b.t, Transferred, end.Kind)
}

func TestAStopReleasesALockThatItTookBack(t *testing.T) {
	bubble(t, func(b *instance) {
		withDeadSuccessor(b, func(stop func()) { stop() }, func() {})
		r := b.record()
		assert.Empty(t, b.consul.Get(lockKey).Session)
		assert.Equal(t, []state.Before{{Node: "h2", TTL: ttl.String()}}, r.MayAnswer(), "it may have bound the address")
		require.NotNil(t, r.Unheard)
		assert.Equal(t, "h2", r.Unheard.Node)
	})
}

func TestARefusedTakeBackIsRepeated(t *testing.T) {
	bubble(t, func(b *instance) {
		withDeadSuccessor(b, func(stop func()) { stop() }, func() {
			limited, until := simconsul.Answer(http.StatusTooManyRequests, "text/plain", "rate limit exceeded"), time.Now().Add(200*time.Millisecond)
			b.consul.On(func(w http.ResponseWriter, r *http.Request) bool { return time.Now().Before(until) && limited(w, r) })
		})
		assert.Empty(t, b.consul.Get(lockKey).Session)
	})
}

func TestADrainedOwnerKeepsALockThatItTookBack(t *testing.T) {
	bubble(t, func(b *instance) {
		withDeadSuccessor(b, func(func()) { b.consul.Put("p/.drain/h1", "", "") }, func() {})
		h := b.hold()
		assert.Equal(t, []state.Before{{Node: "h2", TTL: ttl.String()}}, h.acquired().Before)
		sleep(5 * time.Second)
		assert.Empty(t, h.lost, "the lock does not go to that host again")
		h.stops("done")
	})
}

func TestASuccessorThatHasWrittenKeepsTheLock(t *testing.T) {
	bubble(t, func(b *instance) {
		withDeadSuccessor(b, func(stop func()) { stop() }, func() {
			b.consul.Put(lockKey, `{"state":"held","node":"h2","session":"s2"}`, "s2")
		})
		assert.Equal(t, "s2", b.consul.Get(lockKey).Session)
	})
}

// A successor that was only paused continues as a standby, also if it sees only the next owner's record.
func TestALockThatWasTakenBackIsNotLost(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.consul.Begin("s3", sessionName)
		b.consul.Put(lockKey, `{"state":"held","node":"h3","session":"s3","unheard":{"node":"h1","member":1}}`, "s3")
		require.ErrorContains(t, h.ends(Taken), "did not answer")
	})
}

func TestALockIsTakenBackBeforeTheWatchShowsItsTransfer(t *testing.T) {
	bubble(t, func(b *instance) {
		withDeadSuccessor(b, func(stop func()) {
			b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodGet {
					time.Sleep(600 * time.Millisecond)
				}
				return false
			})
			b.consul.Put("p/other", "ends the query that is under way", "")
			synctest.Wait()
			stop()
		}, func() {})
		assert.Empty(t, b.consul.Get(lockKey).Session)
		b.consul.On(nil)
		sleep(time.Second)
	})
}
