package lease

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestHoldWritesAndReleasesTheRecord(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		held := h.acquired()
		p := b.consul.Get(lockKey)
		assert.EqualValues(t, uint64(api.LockFlagValue), p.Flags)
		r := b.record()
		assert.Equal(t, kv.RecordHeld, r.State)
		assert.Equal(t, "h1", r.Node)
		assert.Equal(t, ours.Owner, r.Owner)
		assert.Equal(t, p.Session, r.Session)
		assert.Equal(t, "30s", r.TTL)
		assert.NotNil(t, r.Since)
		assert.Equal(t, kv.RecordUnknown, held.acquired.Previous.State)

		h.stops("stopped by a test")
		p, r = b.consul.Get(lockKey), b.record()
		assert.Empty(t, p.Session)
		assert.EqualValues(t, uint64(api.LockFlagValue), p.Flags, "`consul lock` refuses a key without the flag")
		assert.Equal(t, kv.RecordReleased, r.State)
		assert.Equal(t, "stopped by a test", r.Reason)

		synctest.Wait()
		require.NotNil(t, b.consul.Get("p/.members/h1"))
		require.NoError(t, b.stop())
		assert.Empty(t, b.consul.Sessions())
		assert.Nil(t, b.consul.Get("p/.members/h1"))
		assert.Equal(t, 1, b.consul.Count("PUT /v1/agent/service/deregister/s-h1"))
	})
}

func TestOnlyACleanEndIsReleased(t *testing.T) {
	dead := kv.Record{State: kv.RecordHeld, Node: "h2", MAC: "02:00:00:00:00:02", TTL: "15s"}
	left := kv.Record{State: kv.RecordReleased, Node: "h2", Reason: "stopped"}
	over := Result{Reason: errors.New("over")}
	unclean := Result{Reason: errors.New("the kernel refused"), Unclean: true}
	tests := map[string]struct {
		last   kv.Record
		serves bool
		result Result
		state  kv.RecordState
		node   string
		owner  kv.Owner
	}{
		"served, clean":                         {dead, true, over, kv.RecordReleased, "h1", kv.Owner{}},
		"served, unclean":                       {dead, true, unclean, kv.RecordHeld, "h1", ours.Owner},
		"never served, previous owner dead":     {dead, false, over, kv.RecordHeld, "h2", dead.Owner},
		"never served, previous owner released": {left, false, over, kv.RecordReleased, "h2", kv.Owner{}},
		"never served, no record":               {kv.Record{}, false, over, kv.RecordHeld, "h1", ours.Owner},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				b.consul.Put(lockKey, string(test.last.Encode()), "")
				end := b.run(ours, func(_ context.Context, held *Hold) Result {
					if test.serves {
						held.Bound(0)
					}
					return test.result
				})
				require.Equal(t, End{Kind: SteppedDown, Reason: test.result.Reason}, end)
				assert.Empty(t, b.consul.Get(lockKey).Session)
				r := b.record()
				assert.Equal(t, test.state, r.State)
				assert.Equal(t, test.node, r.Node)
				assert.Equal(t, test.owner, r.Owner)
			})
		})
	}
}

func TestLosingTheLock(t *testing.T) {
	tests := map[string]struct {
		lose func(b *instance, session string)
		kind EndKind
		want error
		text string
	}{
		"session destroyed": {func(b *instance, s string) { b.consul.Destroy(s) }, SessionLost, ErrSessionLost, "no such session"},
		"key deleted":       {func(b *instance, _ string) { b.consul.Delete(lockKey) }, LockLost, ErrLockLost, "deleted"},
		"key overwritten":   {func(b *instance, _ string) { b.consul.Put(lockKey, "mine", "") }, LockLost, ErrLockLost, "overwritten"},
		"key taken":         {func(b *instance, _ string) { b.consul.Put(lockKey, "", "other") }, LockLost, ErrLockLost, "session other holds it"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				h := b.hold()
				h.acquired()
				synctest.Sleep(10*time.Second + 500*time.Millisecond)
				before := time.Since(b.start)
				test.lose(b, b.consul.Get(lockKey).Session)
				assert.Equal(t, before, <-h.lost, "without any delay")
				err := h.ends(test.kind)
				require.ErrorIs(t, err, test.want)
				assert.ErrorContains(t, err, test.text)
			})
		})
	}
}

func TestOverwrittenKeyIsReleased(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.consul.Put(lockKey, "mine", "")
		h.ends(LockLost)
		assert.Empty(t, b.consul.Get(lockKey).Session)
	})
}

func TestAcquisitionWithoutAnAnswer(t *testing.T) {
	for name, happened := range map[string]bool{"it happened": true, "it did not": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				var once sync.Once
				var reads atomic.Int64 // since then
				// The first acquisition gets no answer, whether it was written or not.
				acquisition := simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
					body, _ := io.ReadAll(r.Body)
					r.Body = io.NopCloser(strings.NewReader(string(body)))
					cut := false
					if strings.Contains(string(body), lockKey) {
						once.Do(func() { cut = true; reads.Store(0) })
					}
					if cut {
						if happened {
							b.consul.Serve(r)
						}
						panic(http.ErrAbortHandler)
					}
					return false
				})
				b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
					if r.URL.Query().Has("consistent") {
						reads.Add(1)
					}
					return acquisition(w, r)
				})
				h := b.hold()
				held := h.acquired()
				assert.Equal(t, kv.RecordUnknown, held.acquired.Previous.State)
				assert.Positive(t, reads.Load(), "a write without an answer is read back")
				synctest.Sleep(time.Minute)
				require.Empty(t, h.lost)
				h.stops("done")
			})
		})
	}
}

// Consul gets one request for all the locks of a transaction that has failed.
func TestManyAcquisitionsWithoutAnAnswer(t *testing.T) {
	bubble(t, func(b *instance) {
		const locks = 100
		var refused, reads atomic.Int64
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.URL.Path == "/v1/txn" && time.Since(b.start) < 5*time.Second:
				refused.Add(1)
				w.WriteHeader(http.StatusInternalServerError)
				return true
			case refused.Load() > 0 && r.URL.Query().Has("consistent"):
				reads.Add(1)
			}
			return false
		})
		var holds []*holdCall
		for i := range locks {
			lock := ours
			lock.Name = fmt.Sprintf("10.77.1.%d", i)
			holds = append(holds, b.holdLock(lock))
		}
		for _, h := range holds {
			h.acquired()
		}
		assert.Positive(t, reads.Load())
		assert.LessOrEqual(t, reads.Load(), refused.Load())
		assert.Less(t, reads.Load(), int64(locks/2))
		for _, h := range holds {
			h.stops("done")
		}
	})
}

func TestPreviousOwner(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Begin("other", "another program")
		b.consul.Put(lockKey, `{"state":"held","node":"h2","mac":"02:00:00:00:00:02","ttl":"15s"}`, "other")
		h := b.hold()
		synctest.Sleep(time.Minute)
		require.Empty(t, h.held)
		b.consul.Destroy("other")
		held := h.acquired()
		assert.Equal(t, kv.RecordHeld, held.acquired.Previous.State)
		assert.Equal(t, "02:00:00:00:00:02", held.acquired.Previous.Owner.MAC)
		assert.Equal(t, 15*time.Second, held.acquired.Before[0].OwnerTTL(ttl))
		h.stops("done")
	})
}

func TestContendsAgainAfterRelease(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Delay(func(r *http.Request) {
			if r.Method == http.MethodGet {
				time.Sleep(10 * time.Millisecond) // the next hold begins before the watch shows the release
			}
		})
		for range 3 {
			h := b.hold()
			held := h.acquired()
			require.Empty(t, h.lost, "a State from before the release does not count")
			require.NoError(t, held.Confirm(context.Background(), held.Now()-time.Millisecond))
			h.stops("again")
			require.Error(t, held.Confirm(context.Background(), held.Now()))
		}
		b.consul.Delay(nil)
		synctest.Sleep(time.Second) // for the answers that are still on their way
	})
}

func TestLockDelayOfAForeignSession(t *testing.T) {
	bubble(t, func(b *instance) {
		delayed := time.Now().Add(15 * time.Second)
		b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(strings.NewReader(string(body)))
			if strings.Contains(string(body), lockKey) && time.Now().Before(delayed) {
				return simconsul.Answer(409, "application/json", `{"Errors":[{"OpIndex":1,"What":"failed to lock key due to lock delay"}]}`)(w, r)
			}
			return false
		}))
		h := b.hold()
		h.acquired()
		assert.WithinRange(t, time.Now(), delayed, delayed.Add(2*time.Second))
		h.stops("done")
	})
}

// Knowledge of a lock is as old as the request that asked for it: the process
// may have been paused before it read the answer.
func TestAnAnswerProvesTheTimeOfItsRequest(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Delay(func(r *http.Request) {
			if r.URL.Path == "/v1/txn" {
				time.Sleep(3 * time.Second)
			}
		})
		h := b.hold()
		held := h.acquired()
		known, _ := held.known.Get()
		assert.GreaterOrEqual(t, held.Now()-known, 3*time.Second)
		require.NoError(t, held.Confirm(context.Background(), held.Now()-time.Second))
		known, _ = held.known.Get()
		assert.LessOrEqual(t, held.Now()-known, time.Second)
		b.consul.Delay(nil)
		synctest.Sleep(4 * time.Second) // for the answers that are still on their way
		h.stops("done")
	})
}
