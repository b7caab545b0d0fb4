package lease

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Tests of writes that arrive late or twice, and of restored snapshots.

// body reads a request's body and leaves it to be read again.
func body(r *http.Request) string {
	b, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(strings.NewReader(string(b)))
	return string(b)
}

// unlocks reports whether a request unlocks a key.
func unlocks(r *http.Request) bool {
	return r.URL.Path == "/v1/txn" && strings.Contains(body(r), `"unlock"`)
}

// detain breaks the connection of the first unlock and keeps the request. The
// returned function lets it arrive.
func (b *instance) detain() (arrive func()) { return b.detainAnd(func() {}) }

// detainAnd also calls happens when it breaks the connection.
func (b *instance) detainAnd(happens func()) (arrive func()) {
	late := make(chan func(), 1)
	var once sync.Once
	b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
		detained := false
		if unlocks(r) {
			once.Do(func() { detained = true })
		}
		if detained {
			again := r.Clone(context.Background())
			again.Body = io.NopCloser(strings.NewReader(body(r)))
			late <- func() { b.consul.Serve(again) }
			happens()
			panic(http.ErrAbortHandler)
		}
		return false
	})
	return func() { (<-late)() }
}

// served is a hold's function that serves and ends at once.
func served(why error) func(context.Context, *Hold) Result {
	return func(_ context.Context, h *Hold) Result {
		h.Bound(0)
		return Result{Reason: why}
	}
}

func TestLateReleaseIsIgnored(t *testing.T) {
	bubble(t, func(b *instance) {
		why := errors.New("carrier lost")
		arrive := b.detain()
		require.Equal(t, why, b.run(ours, served(why)).Reason)
		h := b.hold()
		h.acquired()
		arrive()
		synctest.Wait()
		assert.NotEmpty(t, b.consul.Get(lockKey).Session)
		assert.Equal(t, kv.RecordHeld, b.record().State)
		assert.Empty(t, h.lost)
		h.stops("done")
	})
}

// TestLateTransferIsIgnored transfers a lock that is already served again when the
// write arrives.
func TestLateTransferIsIgnored(t *testing.T) {
	bubble(t, func(b *instance) {
		fail, result := make(chan error), make(chan End)
		go func() {
			result <- b.run(ours, func(_ context.Context, h *Hold) Result {
				h.Bound(0)
				return Result{Reason: <-fail}
			})
		}()
		synctest.Sleep(5 * time.Second)
		o := b.second()
		next := o.holdLock(ours)
		synctest.Sleep(5 * time.Second)
		// The release that follows finds no other member.
		arrive := b.detainAnd(func() { b.consul.Put("p/"+ours.Name+"/pin", "h1", "") })
		require.Empty(t, next.held)
		why := errors.New("carrier lost")
		fail <- why
		require.Equal(t, why, (<-result).Reason)
		h := b.hold()
		h.acquired()
		arrive()
		synctest.Wait()
		assert.Equal(t, "h1", b.record().Node)
		assert.Equal(t, kv.RecordHeld, b.record().State)
		assert.Empty(t, h.lost)
		h.stops("done")
		_ = next.release("done")
		require.NoError(t, o.stop())
	})
}

func TestReleaseWithoutAnAnswerAndAnOldState(t *testing.T) {
	bubble(t, func(b *instance) {
		why := errors.New("carrier lost")
		var once sync.Once
		end := b.run(ours, func(_ context.Context, h *Hold) Result {
			h.Bound(0)
			b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == "/v1/kv/p/" {
					panic(http.ErrAbortHandler) // the watch has an outage of its own
				}
				unheard := false
				if unlocks(r) {
					once.Do(func() { unheard = true })
				}
				if unheard {
					b.consul.Serve(r)
					panic(http.ErrAbortHandler)
				}
				return false
			})
			return Result{Reason: why}
		})
		require.Equal(t, why, end.Reason)
		b.consul.Put(lockKey, `{"state":"held","node":"h2"}`, "other")
		h := b.hold()
		synctest.Sleep(200 * time.Millisecond)
		assert.Empty(t, h.held, "only the old State shows it under our session")
		b.consul.On(nil)
		h.stops("done")
	})
}

// TestReleaseLeavesALaterTransfer transfers the lock to this process again before its
// release arrives. The giver may serve still, so the address is not released.
func TestReleaseLeavesALaterTransfer(t *testing.T) {
	bubble(t, func(b *instance) {
		var once sync.Once
		b.run(ours, func(_ context.Context, h *Hold) Result {
			h.Bound(0)
			transferred := kv.Record{State: kv.RecordHandover, From: "h2", Node: "h1", Session: h.session.id}
			b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
				if unlocks(r) {
					once.Do(func() { b.consul.Put(lockKey, string(transferred.Encode()), h.session.id) })
				}
				return false
			})
			return Result{Reason: errors.New("carrier lost")}
		})
		b.consul.On(nil)
		assert.NotEmpty(t, b.consul.Get(lockKey).Session)
		assert.Equal(t, kv.RecordHandover, b.record().State)
	})
}

func TestOverwrittenAndUnclean(t *testing.T) {
	bubble(t, func(b *instance) {
		serving := make(chan struct{})
		ended := make(chan End, 1)
		go func() {
			ended <- b.run(ours, func(ctx context.Context, h *Hold) Result {
				h.Bound(0)
				close(serving)
				<-ctx.Done()
				return Result{Unclean: true}
			})
		}()
		<-serving
		b.consul.Put(lockKey, "mine", "")
		require.Equal(t, LockLost, (<-ended).Kind)
		assert.Equal(t, kv.RecordHeld, b.record().State)
	})
}

func TestServersWithAnotherHistory(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Advance(100_000)
		h := b.hold()
		h.acquired()
		h.stops("done")

		b.consul.Replace(20)
		h = b.hold()
		synctest.Sleep(time.Minute)
		require.Len(t, h.held, 1)
		h.stops("done")
	})
}

func TestNoTransferToAnEndedSession(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		// The successor gets no answer about its session until it gives the session up, while
		// Consul keeps it for twice the TTL.
		old := b.consul.Get("p/.members/h2").Session
		b.consul.On(simconsul.Only("/v1/session/renew/"+old, func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) }))
		synctest.Sleep(ttl + 5*time.Second)
		b.consul.On(nil)
		synctest.Wait()
		member := b.consul.Get("p/.members/h2")
		require.NotNil(t, member)
		require.NotEqual(t, old, member.Session)
		h.stops("stopped")
		next.acquired()
		assert.Equal(t, member.Session, b.consul.Get(lockKey).Session)
	})
}

func TestSessionEndsAlthoughWritesHang(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.consul.On(simconsul.Only("/v1/txn", b.consul.OrHang(nil)))
		h.stops("stopped")
		require.NoError(t, b.stop())
		assert.Equal(t, 1, b.consul.Count("PUT /v1/session/destroy/"))
		assert.Equal(t, 1, b.consul.Count("PUT /v1/agent/service/deregister/"))
	})
}

// A reload may replace a contender. The new one may see a State from before the release, which still shows a transfer to
// this process. It must not conclude that it holds the lock.
func TestNextContenderAndAnOldState(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		session := b.consul.Get(lockKey).Session
		h.stops("removed")
		synctest.Wait() // the next query of the watch has been sent
		b.consul.On(simconsul.Only("/v1/kv/p/", func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) }))
		transferred := kv.Record{State: kv.RecordHandover, From: "h2", Node: "h1", Session: session}
		b.consul.Put(lockKey, string(transferred.Encode()), session) // the last that the watch shows
		h = b.hold()
		h.acquired()
		h.stops("moved")
		b.consul.Put(lockKey, `{"state":"held","node":"h2"}`, "other")
		h = b.hold()
		synctest.Sleep(200 * time.Millisecond)
		assert.Empty(t, h.held, "only the old State shows it under our session")
		b.consul.On(nil)
		h.stops("done")
	})
}

// withDeadSuccessor holds the lock beside a member h2 that never acts, and ends the hold by leave. After the
// transfer it calls meanwhile, and reports the successor as silent.
func withDeadSuccessor(b *instance, leave func(stop func()), meanwhile func()) {
	b.consul.Begin("s2", sessionName)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	end := holdWhile(ctx, b.contender(ours), func(ctx context.Context, h *Hold) Result {
		h.Bound(0)
		member := kv.Member{Node: "h2", Session: "s2", VIPs: map[string]kv.Rank{ours.Name: {Priority: 100}}}
		b.consul.Put("p/.members/h2", string(member.Encode()), "s2")
		time.Sleep(time.Second)
		leave(stop)
		<-ctx.Done()
		time.Sleep(500 * time.Millisecond)
		meanwhile()
		return Result{SuccessorSilent: true}
	})
	require.Equal(b.t, Transferred, end.Kind)
}

func TestAStopReleasesALockThatItTookBack(t *testing.T) {
	bubble(t, func(b *instance) {
		withDeadSuccessor(b, func(stop func()) { stop() }, func() {})
		r := b.record()
		assert.Empty(t, b.consul.Get(lockKey).Session)
		assert.Equal(t, []kv.Before{{Node: "h2", TTL: ttl.String()}}, r.MayAnswer(), "it may have bound the address")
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
		assert.Equal(t, []kv.Before{{Node: "h2", TTL: ttl.String()}}, h.acquired().acquired.Before)
		synctest.Sleep(5 * time.Second)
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
		synctest.Sleep(time.Second)
	})
}
