package lease

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// second runs another agent, of node h2, on the same Consul.
func (b *instance) second() *instance { return b.node("h2") }

// node runs another agent on the same Consul.
func (b *instance) node(name string) *instance {
	client, closeIdle := b.consul.NewClient(consul.Transport)
	o := &instance{t: b.t, consul: b.consul, start: b.start, contenders: map[string]*Contender{}}
	o.process = New(Config{
		Client: consul.New(client, nil), Prefix: "p", Service: "s", Node: name,
		SessionTTL: ttl, CheckTTL: 3 * time.Second, Version: "v", Logger: hclog.NewNullLogger(),
	})
	o.process.now = b.process.now
	o.runKeeper()
	stop := o.stop
	o.stop = func() error {
		defer closeIdle()
		return stop()
	}
	return o
}

// pair runs test with h1 holding the lock and h2 waiting for it.
func pair(t *testing.T, lock testLock, test func(b, o *instance, h, next *holdCall, held *Hold)) {
	bubble(t, func(b *instance) {
		h := b.holdLock(lock)
		held := h.acquired()
		o := b.second()
		next := o.holdLock(lock)
		synctest.Sleep(5 * time.Second)
		require.Empty(t, next.held)
		test(b, o, h, next, held)
		_ = next.release("done")
		require.NoError(t, o.stop())
	})
}

func TestStopTransfers(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, held *Hold) {
		began := time.Now()
		h.stops("stopped by a test")
		assert.Equal(t, Transferred, h.ended.Kind)
		assert.ErrorContains(t, h.ended.Reason, "stopped by a test")
		got := next.acquired()
		assert.Zero(t, time.Since(began), "the successor does not wait for its position")
		assert.Equal(t, kv.RecordHandover, got.acquired.Previous.State)
		assert.Equal(t, "h1", got.acquired.Previous.From)
		assert.NotEqual(t, newNonce(), got.acquired.Previous.Nonce)
		assert.Equal(t, ours.Owner, got.acquired.Previous.Owner, "the owner whose frame to wait for")
		require.NotNil(t, h.ended.Handover)
		assert.Equal(t, got.acquired.Previous, *h.ended.Handover, "both know the nonce")
		assert.Regexp(t, "^[0-9a-f]{12}$", got.acquired.Previous.Nonce)

		synctest.Wait()
		r := b.record()
		assert.Equal(t, kv.RecordHeld, r.State)
		assert.Equal(t, "h2", r.Node)
		assert.Equal(t, b.consul.Get(lockKey).Session, r.Session)
		assert.Error(t, held.Confirm(context.Background(), 0))
		synctest.Sleep(time.Minute)
		assert.Empty(t, next.lost)
	})
}

// TestEndOfOneLockTransfersIt ends a lock by fn's own error, while the process lives
// on.
func TestEndOfOneLockTransfersIt(t *testing.T) {
	broken := errors.New("carrier lost")
	tests := map[string]struct {
		result  Result
		alone   bool // no member is there to take over
		state   kv.RecordState
		stopped bool
	}{
		"to the successor":      {result: Result{Reason: broken}, state: kv.RecordHandover, stopped: true},
		"not if it was unclean": {result: Result{Reason: broken, Unclean: true}, state: kv.RecordHeld},
		"released if alone":     {result: Result{Reason: broken}, alone: true, state: kv.RecordReleased, stopped: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				fail, result := make(chan Result), make(chan End)
				go func() {
					result <- b.run(ours, func(_ context.Context, held *Hold) Result {
						held.Bound(0)
						return <-fail
					})
				}()
				synctest.Sleep(5 * time.Second)
				o := b.second()
				defer func() { require.NoError(t, o.stop()) }()
				var next *holdCall
				if !test.alone {
					next = o.holdLock(ours)
					synctest.Sleep(5 * time.Second)
				}
				began := time.Now()
				fail <- test.result
				require.Equal(t, broken, (<-result).Reason)
				if test.alone {
					assert.Equal(t, test.state, b.record().State)
					return
				}
				got := next.acquired()
				assert.Equal(t, test.state, got.acquired.Previous.State)
				assert.Equal(t, test.stopped, got.acquired.Previous.Stopped())
				if test.stopped {
					assert.Zero(t, time.Since(began), "the successor does not wait for its position")
					assert.Equal(t, "carrier lost", got.acquired.Previous.Reason)
				}
				_ = next.release("done")
			})
		})
	}
}

// TestSuccessorMayHaveServed has a new owner that ended before it could write that it
// served.
func TestSuccessorMayHaveServed(t *testing.T) {
	at := time.Now()
	bubble(t, func(b *instance) {
		last := kv.Record{State: kv.RecordHandover, From: "h3", Node: "h2", MAC: "02:00:00:00:00:03", TTL: "15s", At: &at}
		b.consul.Put(lockKey, string(last.Encode()), "")
		h := b.hold()
		got := h.acquired()
		assert.Equal(t, kv.Record{State: kv.RecordHeld, Node: "h2", TTL: "15s", Reason: "stopped during the handover from h3", Cause: "dead-process"}, got.acquired.Previous)
		h.stops("done")
	})
}

func TestOwnerServesUntilTheTransferIsCommitted(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		began := time.Now()
		b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if unlocks(r) {
				time.Sleep(30 * time.Millisecond) // Consul commits late
			}
			return false
		})
		h.cancel(errors.New("stopped"))
		synctest.Wait()
		assert.Empty(t, h.lost)
		next.acquired()
		h.ends(Transferred)
		assert.Equal(t, 30*time.Millisecond, time.Since(began))
		b.consul.On(nil)
	})
}

func TestTransferWithoutAnAnswer(t *testing.T) {
	for name, happened := range map[string]bool{"it happened": true, "it did not": false} {
		t.Run(name, func(t *testing.T) {
			pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
				b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
					body, _ := io.ReadAll(r.Body)
					r.Body = io.NopCloser(strings.NewReader(string(body)))
					if !strings.Contains(string(body), "unlock") {
						return false
					}
					if happened {
						b.consul.Serve(r)
					}
					panic(http.ErrAbortHandler)
				}))
				h.stops("stopped")
				assert.Equal(t, Transferred, h.ended.Kind, "it may have happened")
				require.NotNil(t, h.ended.Handover)
				assert.Equal(t, "h2", h.ended.Handover.Node)
				b.consul.On(nil)
				require.NoError(t, b.stop())
				got := next.acquired()
				assert.NotEqual(t, kv.RecordReleased, got.acquired.Previous.State, "the successor must make sure")
			})
		})
	}
}

// Consul refuses a transfer because of its limits: the owner keeps the lock, and tries again.
func TestTransferBeyondConsulsLimits(t *testing.T) {
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
			b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, _ *http.Request) bool {
				w.WriteHeader(status)
				return true
			}))
			b.drain("h1")
			synctest.Sleep(5 * time.Second)
			require.Empty(t, h.lost)
			b.consul.On(nil)
			next.acquired()
			_ = h.ends(Transferred)
		})
	}
}

// TestTransferSeenBeforeItsAnswer has the owner see that the lock is the successor's while Consul
// has not answered yet.
func TestTransferSeenBeforeItsAnswer(t *testing.T) {
	var out syncBuffer
	bubbleLogging(t, hclog.New(&hclog.LoggerOptions{Output: &out}), func(b *instance) {
		h := b.holdLock(ours)
		h.acquired()
		o := b.second()
		next := o.holdLock(ours)
		synctest.Sleep(5 * time.Second)
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
			if !unlocks(r) {
				return false
			}
			b.consul.Serve(r)
			time.Sleep(500 * time.Millisecond)
			return false
		})
		began := time.Now()
		h.stops("stopped by a test")
		assert.Equal(t, Transferred, h.ended.Kind)
		assert.Less(t, time.Since(began), 500*time.Millisecond)
		next.acquired()
		_ = next.release("done")
		require.NoError(t, o.stop())
	})
	assert.Contains(t, out.String(), "lock transferred")
	assert.NotContains(t, out.String(), "did not confirm")
}

func TestTransferRefused(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		// The successor's session has ended, but the watch has not shown it yet.
		refuse := simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(strings.NewReader(string(body)))
			if strings.Contains(string(body), `"Verb":"lock"`) && strings.Contains(string(body), `"Verb":"unlock"`) {
				return simconsul.Answer(409, "application/json", `{"Errors":[{"OpIndex":1,"What":"invalid session"}]}`)(w, r)
			}
			return false
		})
		b.consul.On(refuse)
		h.stops("stopped by a test")
		require.NotEqual(t, Transferred, h.ended.Kind)
		got := next.acquired()
		assert.Equal(t, kv.RecordReleased, got.acquired.Previous.State)
		assert.Equal(t, "stopped by a test", got.acquired.Previous.Reason)
	})
}

func TestSuccessorDiesBeforeItBinds(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		// The successor acquires the lock and dies.
		h.stops("stopped")
		next.acquired()
		b.consul.Put(lockKey, `{"state":"handover","from":"h1","node":"h2","mac":"02:00:00:00:00:01"}`, b.consul.Get(lockKey).Session)
		b.consul.Destroy(b.consul.Get(lockKey).Session)
		end := <-next.result
		require.Contains(t, []EndKind{SessionLost, LockLost}, end.Kind, "what it sees first")
		again := b.hold()
		got := again.acquired()
		assert.False(t, got.acquired.Previous.Stopped(), "the next owner must probe")
		again.stops("done")
	})
}

func TestLeavingMemberIsNoSuccessor(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		o.process.Leave()
		synctest.Sleep(time.Second)
		require.Nil(t, b.consul.Get("p/.members/h2"))
		h.stops("stopped")
		require.NotEqual(t, Transferred, h.ended.Kind)
		got := next.acquired()
		assert.Equal(t, kv.RecordReleased, got.acquired.Previous.State)
	})
}

func TestPin(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		b.consul.Put("p/10.77.0.100/pin", "h3\n", "")
		synctest.Sleep(time.Minute)
		assert.Empty(t, h.lost, "no member has that name")

		b.consul.Put("p/10.77.0.100/pin", "h2\n", "")
		got := next.acquired()
		assert.Equal(t, kv.RecordHandover, got.acquired.Previous.State)
		h.ends(Transferred)
		require.NotNil(t, h.ended.Handover)
		assert.Equal(t, got.acquired.Previous.Nonce, h.ended.Handover.Nonce)

		// No other node takes it, even if its node leaves.
		again := b.hold()
		next.stops("stopped")
		synctest.Sleep(time.Minute)
		require.Empty(t, again.held)
		b.consul.Delete("p/10.77.0.100/pin")
		again.acquired()
		again.stops("done")
	})
}

// Somebody writes the record again, as a backup or a restored snapshot has it. The owner goes on as
// before, and can hand the lock over.
func TestTransferOfARewrittenLock(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		lock := b.consul.Get(lockKey)
		b.consul.Put(lockKey, string(lock.Value)+"\n", lock.Session)
		settle()
		assert.Empty(t, h.lost)
		b.consul.Put("p/.drain/h1", "", "")
		next.acquired()
		h.ends(Transferred)
		next.stops("done")
	})
}

func TestNoTransferBeforeTheLockIsServed(t *testing.T) {
	bubble(t, func(b *instance) {
		o := b.second()
		next := o.holdLock(testLock{Name: "other"})
		next.acquired()
		ctx, cancel := context.WithCancelCause(context.Background())
		asking := make(chan struct{})
		ended := make(chan End, 1)
		go func() {
			ended <- holdWhile(ctx, b.contender(ours), func(ctx context.Context, _ *Hold) Result {
				close(asking)
				<-ctx.Done()
				return Result{}
			})
		}()
		<-asking
		successor := o.hold()
		synctest.Sleep(time.Second)
		cancel(errors.New("stopped"))
		require.Equal(t, Stopped, (<-ended).Kind)
		got := successor.acquired()
		assert.Equal(t, kv.RecordHeld, got.acquired.Previous.State, "the next owner must probe")
		successor.stops("done")
		next.stops("done")
		require.NoError(t, o.stop())
	})
}

func TestNodesThatStartTogetherSettleTogether(t *testing.T) {
	s := newSession("s", ttl, 0)
	alone := &kv.State{Members: map[string]kv.Member{"h1": {}}}
	both := &kv.State{Members: map[string]kv.Member{"h1": {}, "h2": {}}}
	s.extendJoinWait(nil, both, 10*time.Millisecond)
	assert.Equal(t, joinWait, s.joinWaitEnd(), "the members that were there before")
	s.extendJoinWait(alone, both, 700*time.Millisecond)
	assert.Equal(t, 1700*time.Millisecond, s.joinWaitEnd())
	s.extendJoinWait(both, alone, 800*time.Millisecond)
	assert.Equal(t, 1700*time.Millisecond, s.joinWaitEnd(), "one that goes")
	s.extendJoinWait(alone, both, 2*time.Second)
	assert.Equal(t, 1700*time.Millisecond, s.joinWaitEnd(), "settled already")
	s.joinWaitUntil.Store(int64(4500 * time.Millisecond))
	s.extendJoinWait(alone, both, 4400*time.Millisecond)
	assert.Equal(t, joinWaitLimit, s.joinWaitEnd())
}

// The successor of a transfer under way may get the lock as a free one, and then waits for no handover.
func TestALockOfAnEndedSessionWasNotTransferred(t *testing.T) {
	bubble(t, func(b *instance) {
		b.holdLock(ours).acquired()
		transfer := transferredBy(kv.Record{Node: "h2", Session: "other"}, kv.ErrRequested)
		k := ownedKey{process: b.process, session: &session{id: "own"}, terms: new(latest.Latest[*Terms]), transferEnd: &transfer}
		k.terms.Set(new(ours.Terms))
		for why, want := range map[cause.Cause]EndKind{cause.Requested: Transferred, cause.DeadProcess: LockLost} {
			record := kv.Record{State: kv.RecordHeld, Node: "h2", Session: "other", Moved: &kv.Moved{From: "h1", Cause: string(why)}}
			assert.Equal(t, want, k.lost(kv.Lock{Session: "other", Index: 7, Record: record}).Kind, why)
		}
	})
}

// stopHolding has b hold n locks that a second member contends for, lets Consul be slow, and stops b. It returns
// how many holds have ended in each way.
func stopHolding(b *instance, n int, slow func(*http.Request)) map[EndKind]int {
	ends := make(chan EndKind, 2*n)
	holdAll := func(on *instance) (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		var holding sync.WaitGroup
		for i := range n {
			c := on.process.Contend(testLock{Name: strconv.Itoa(i)}.parts())
			holding.Go(func() { ends <- holdWhile(ctx, c, serveUntilTheEnd).Kind })
		}
		synctest.Sleep(5 * time.Second)
		return func() { on.process.Leave(); cancel(); holding.Wait() }
	}
	stop := holdAll(b)
	o := b.second()
	stopSecond := holdAll(o)
	b.consul.Delay(slow)
	stop()
	count := map[EndKind]int{}
	for range n {
		count[<-ends]++
	}
	b.consul.Delay(nil)
	synctest.Sleep(time.Second)
	stopSecond()
	assert.NoError(b.t, o.stop())
	return count
}

// Consul needs two seconds for all transfers.
func TestManyLocksAreAllTransferredAtAStop(t *testing.T) {
	bubble(t, func(b *instance) {
		const n = 4 * transfersPerTimeout
		assert.Equal(b.t, map[EndKind]int{Transferred: n}, stopHolding(b, n, func(r *http.Request) {
			if r.URL.Path == "/v1/txn" {
				time.Sleep(400 * time.Millisecond)
			}
		}))
	})
}

// A transfer that was sent may have been committed. If its hold ended as stopped, the address would be unbound
// without a released frame, and wait at the successor behind all those that are still served.
func TestAStopTreatsAnUnansweredTransferAsDone(t *testing.T) {
	// The write is slow to report its timeout, as on a busy machine.
	log := hclog.New(&hclog.LoggerOptions{Mutex: hclog.NoopLocker{}, Exclude: func(_ hclog.Level, message string, _ ...any) bool {
		if strings.HasPrefix(message, "transferring the lock") {
			time.Sleep(time.Millisecond)
		}
		return true
	}})
	bubbleLogging(t, log, func(b *instance) {
		assert.Equal(b.t, map[EndKind]int{Transferred: 1}, stopHolding(b, 1, func(r *http.Request) {
			if r.URL.Path == "/v1/txn" || r.URL.Query().Has("recurse") {
				time.Sleep(2 * transferTimeout)
			}
		}))
	})
}

func serveUntilTheEnd(ctx context.Context, held *Hold) Result {
	held.Bound(0)
	<-ctx.Done()
	return Result{}
}

// overtaken runs test with h1 holding a lock that h2 is to get, because it is better placed. Test ends
// when h2 has it.
func overtaken(t *testing.T, lock testLock, test func(b *instance, h, next *holdCall)) {
	bubble(t, func(b *instance) {
		h := b.holdLock(lock)
		h.acquired()
		o := b.second()
		next := o.holdLock(ours)
		test(b, h, next)
		h.ends(Transferred)
		next.stops("done")
		require.NoError(t, o.stop())
	})
}

// patient is a lock whose owner waits before it hands over to a better placed node.
func patient() testLock {
	low := ours
	low.Priority, low.PreemptDelay = 200, 10*time.Second
	return low
}

func TestPreempt(t *testing.T) {
	overtaken(t, patient(), func(_ *instance, _, next *holdCall) {
		came := time.Now()
		next.acquired()
		assert.WithinDuration(t, came.Add(patient().PreemptDelay), time.Now(), 500*time.Millisecond)
	})
}

// Consul's leader dies during the preemption delay. A transfer now would leave the address without an owner.
func TestPreemptWithoutALeader(t *testing.T) {
	overtaken(t, patient(), func(b *instance, h, next *holdCall) {
		synctest.Sleep(5 * time.Second)
		noLeader := simconsul.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
			return !strings.HasPrefix(r.URL.Path, "/v1/agent/") && noLeader(w, r)
		})
		synctest.Sleep(12 * time.Second)
		assert.Empty(t, h.lost)
		b.consul.On(nil)
		next.acquired()
	})
}
