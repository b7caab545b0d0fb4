package lease

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const (
	pinKey     = "p/10.77.0.100/pin"
	requestKey = "p/10.77.0.100/release"
)

// foreign puts the free lock under a session of another program, as `consul lock`
// does.
func (b *instance) foreign() {
	b.consul.Begin("foreign", "another program")
	b.consul.Put(lockKey, "", "foreign")
}

func TestReleaseRequestTransfers(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		began := time.Now()
		b.consul.Put(requestKey, "h1\n", "")
		got := next.acquired()
		assert.Zero(t, time.Since(began))
		assert.Equal(t, kv.RecordHandover, got.acquired.Previous.State)
		err := h.ends(Transferred)
		assert.ErrorContains(t, err, "requested")
		assert.Nil(t, b.consul.Get(requestKey))

		// The request takes effect once, and the previous owner contends again.
		again := b.hold()
		synctest.Sleep(time.Minute)
		require.Empty(t, next.lost)
		next.stops("stopped")
		again.acquired()
		again.stops("done")
	})
}

func TestReleaseRequestForAnotherNode(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		b.consul.Put(requestKey, "h2", "")
		synctest.Sleep(time.Minute)
		assert.Empty(t, h.lost)
		assert.NotNil(t, b.consul.Get(requestKey), "its writer withdraws it")
		b.consul.Delete(requestKey)
		_ = h.release("done")
	})
}

func TestReleaseRequestWithoutSuccessor(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.consul.Put(requestKey, "h1", "")
		h.ends(Released)
		began := time.Now()
		assert.Nil(t, b.consul.Get(requestKey))
		p := b.consul.Get(lockKey)
		assert.Empty(t, p.Session)
		assert.Equal(t, kv.RecordReleased, kv.ParseRecord(p.Value).State)
		assert.Contains(t, kv.ParseRecord(p.Value).Reason, "requested")

		h = b.hold()
		synctest.Sleep(holdOffTime - time.Millisecond)
		assert.Empty(t, h.held)
		assert.NotContains(t, string(b.consul.Get("p/.members/h1").Value), vip, "the member entry does not offer it")
		h.acquired()
		assert.Equal(t, holdOffTime, time.Since(began))
		synctest.Wait()
		assert.Contains(t, string(b.consul.Get("p/.members/h1").Value), vip)
		h.stops("done")
	})
}

// heldOff has h1 release the lock on request, and contend for it again while it holds off.
func heldOff(b *instance) *holdCall {
	h := b.hold()
	h.acquired()
	b.consul.Put(requestKey, "h1", "")
	h.ends(Released)
	return b.hold()
}

func TestHoldOffLeavesTheLockToAnotherProgram(t *testing.T) {
	bubble(t, func(b *instance) {
		h := heldOff(b)
		synctest.Sleep(3 * time.Second)
		b.foreign()
		synctest.Sleep(time.Minute)
		require.Empty(t, h.held)
		b.consul.Destroy("foreign")
		ended := time.Now()
		h.acquired()
		assert.Zero(t, time.Since(ended), "the hold-off has ended")
		h.stops("done")
	})
}

// A pin to another node does not make the hold-off longer: this one must be a member, or no operator
// can move the lock to it.
func TestHoldOffEndsWhilePinned(t *testing.T) {
	bubble(t, func(b *instance) {
		h := heldOff(b)
		b.consul.Put(pinKey, "h9", "")
		synctest.Sleep(holdOffTime + time.Second)
		assert.Contains(t, string(b.consul.Get("p/.members/h1").Value), vip)
		h.stops("done")
	})
}

// A hold-off does not delay other members, and the node accepts a transfer during it.
func TestHoldOffDelaysNoOtherMember(t *testing.T) {
	bubble(t, func(b *instance) {
		h := heldOff(b)
		o := b.second()
		high := ours
		high.Priority = 900
		next := o.holdLock(high)
		synctest.Sleep(5 * time.Second)
		require.Len(t, next.held, 1)

		// The transfer was sent before h1 began its hold-off.
		member := b.consul.Get("p/.members/h1").Session
		b.consul.Put(lockKey, `{"state":"handover","from":"h2","node":"h1","session":"`+member+`"}`, member)
		h.acquired()
		end := <-next.result
		require.Contains(t, []EndKind{Transferred, LockLost}, end.Kind, "it may only see what h1 makes of it")
		synctest.Wait()
		assert.Contains(t, string(b.consul.Get("p/.members/h1").Value), vip)
		h.stops("done")
		require.NoError(t, o.stop())
	})
}

func TestReleaseRequestWaitsUntilItIsServed(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Put(requestKey, "h1", "")
		h := b.hold()
		h.ends(Released) // "the request was written before the lock was held")
		assert.Equal(t, kv.RecordReleased, b.record().State)
	})
}

func TestRequestIsWithdrawn(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		// Its writer deletes it after the State that shows it, and before it is accepted.
		var claims atomic.Int32
		b.consul.On(simconsul.Only("/v1/txn", func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(body(r), requestKey) && claims.Add(1) == 1 {
				b.consul.Delete(requestKey)
			}
			return false
		}))
		b.consul.Put(requestKey, "h1", "")
		synctest.Sleep(time.Minute)
		assert.Equal(t, int32(1), claims.Load())
		assert.Empty(t, h.lost)

		// Its writer changes it in between: only the later request counts.
		claims.Store(0)
		b.consul.On(simconsul.Only("/v1/txn", func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(body(r), requestKey) && claims.Add(1) == 1 {
				b.consul.Delete(requestKey) // a write of the same value alone changes nothing
				b.consul.Put(requestKey, "h1", "")
			}
			return false
		}))
		b.consul.Put(requestKey, "h1", "")
		next.acquired()
		assert.Equal(t, int32(2), claims.Load())
		h.ends(Transferred)
		b.consul.On(nil)
	})
}

func TestAcceptWithoutAnAnswer(t *testing.T) {
	for name, happened := range map[string]bool{"it happened": true, "it did not": false} {
		t.Run(name, func(t *testing.T) {
			pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
				var claims atomic.Int32
				b.consul.On(simconsul.Only("/v1/txn", func(_ http.ResponseWriter, r *http.Request) bool {
					if strings.Contains(body(r), requestKey) && claims.Add(1) == 1 {
						if happened {
							b.consul.Serve(r)
						}
						panic(http.ErrAbortHandler)
					}
					return false
				}))
				b.consul.Put(requestKey, "h1", "")
				synctest.Sleep(time.Minute)
				b.consul.On(nil)
				assert.Nil(t, b.consul.Get(requestKey))
				if happened {
					assert.Empty(t, h.lost, "the operator may have given up")
					_ = h.release("done")
					return
				}
				require.Len(t, next.held, 1)
				h.ends(Transferred)
			})
		})
	}
}

func TestReleaseRequestAlthoughTheTransferIsRefused(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			if text := body(r); strings.Contains(text, `"Verb":"lock"`) && strings.Contains(text, `"Verb":"unlock"`) {
				return simconsul.Answer(409, "application/json", `{"Errors":[{"OpIndex":1,"What":"invalid session"}]}`)(w, r)
			}
			return false
		}))
		b.consul.Put(requestKey, "h1", "")
		h.ends(Released)
		got := next.acquired()
		assert.Equal(t, kv.RecordReleased, got.acquired.Previous.State)
		b.consul.On(nil)
	})
}

func TestPinnedToNobody(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		before := time.Now()
		b.consul.Put(pinKey, "-\n", "")
		err := h.ends(Released)
		assert.Zero(t, time.Since(before))
		assert.Equal(t, kv.RecordReleased, b.record().State)
		assert.Equal(t, err.Error(), b.record().Reason)
		assert.Empty(t, b.consul.Get(lockKey).Session)

		h = b.hold()
		synctest.Sleep(time.Minute)
		b.foreign()
		synctest.Sleep(time.Minute)
		b.consul.Destroy("foreign")
		synctest.Sleep(time.Minute)
		require.Empty(t, h.held)
		require.Empty(t, next.held)

		b.consul.Delete(pinKey)
		unpinned := time.Now()
		select {
		case <-h.held:
		case <-next.held:
		}
		assert.LessOrEqual(t, time.Since(unpinned), positionDelay)
		_ = h.release("done")
	})
}

// The record of a lock that is not served yet still describes the previous owner.
func TestPinnedToNobodyBeforeItIsServed(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Put(lockKey, `{"state":"held","node":"h2","mac":"02:00:00:00:00:02"}`, "")
		asking, ended := b.holdUnserved()
		<-asking
		b.consul.Put(pinKey, kv.Nobody, "")
		require.Equal(t, Released, (<-ended).Kind)
		assert.Empty(t, b.consul.Get(lockKey).Session)
		assert.Equal(t, kv.RecordHeld, b.record().State)
		assert.Equal(t, "h2", b.record().Node)
	})
}

func TestUncleanReleaseOnRequest(t *testing.T) {
	bubble(t, func(b *instance) {
		served, ended := b.holdUntil(Result{Unclean: true})
		<-served
		b.consul.Put(pinKey, kv.Nobody, "")
		require.Equal(t, Released, (<-ended).Kind)
		assert.Empty(t, b.consul.Get(lockKey).Session)
		assert.Equal(t, kv.RecordHeld, b.record().State)
	})
}

func TestIneligibilityIsLoggedOnce(t *testing.T) {
	var out bytes.Buffer
	c := waiter{Contender: &Contender{log: hclog.New(&hclog.LoggerOptions{Output: &out})}}
	for range 3 {
		c.logIneligible(kv.ErrDrained, 0)
	}
	c.logIneligible(nil, 0)
	c.logIneligible(nil, 0)
	c.logIneligible(kv.ErrNobody, 0)
	assert.Equal(t, 1, strings.Count(out.String(), kv.ErrDrained.Error()))
	assert.Equal(t, 1, strings.Count(out.String(), "again"))
	assert.Equal(t, 1, strings.Count(out.String(), kv.ErrNobody.Error()))
}

// h1 leaves a lock to others for a while. Once one of them has had it, h1 may be its successor.
func TestHoldOffEndsWithAnotherOwner(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		synctest.Sleep(time.Second)
		b.consul.Put("p/"+vip+"/release", "h1", "")
		h.ends(Released)
		h = b.hold()
		o := b.second()
		next := o.hold()
		next.acquired()
		synctest.Sleep(time.Second)
		began := time.Now()
		next.release("stopped")
		h.acquired()
		assert.Less(t, time.Since(began), time.Second)
		h.stops("done")
		require.NoError(t, o.stop())
	})
}

func TestOperatorMoves(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		client, closeIdle := b.consul.NewClient(consul.Transport)
		defer closeIdle()
		out, err := operator.New(consul.New(client, nil), "p").Move(context.Background(), vip, "")
		require.NoError(t, err)
		assert.Equal(t, operator.Outcome{VIP: vip, From: "h1", State: kv.StatusHeld, Node: "h2"}, out, "no time passes in the bubble")
		assert.Equal(t, "h2", string(b.consul.Get("p/"+vip+"/pin").Value))
		h.ends(Transferred)
		next.acquired()
	})
}

func TestOperatorHandsOver(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		client, closeIdle := b.consul.NewClient(consul.Transport)
		defer closeIdle()
		out, err := operator.New(consul.New(client, nil), "p").HandOver(context.Background(), vip, "h2")
		require.NoError(t, err)
		assert.Equal(t, operator.Outcome{VIP: vip, From: "h1", State: kv.StatusHeld, Node: "h2"}, out)
		assert.Nil(t, b.consul.Get(requestKey))
		require.ErrorIs(t, h.ends(Transferred), kv.ErrMoved)
		next.acquired()
	})
}

// Unlike a release, a move that Consul refuses leaves the address where it is.
func TestRefusedMoveKeepsTheLock(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		refuse := simconsul.Answer(http.StatusConflict, "application/json", `{"Errors":[{"OpIndex":2,"What":"invalid session"}]}`)
		b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			return strings.Contains(body(r), lockKey) && refuse(w, r)
		}))
		b.consul.Put(requestKey, "h1 to h2", "")
		synctest.Sleep(time.Minute)
		b.consul.On(nil)
		assert.Nil(t, b.consul.Get(requestKey), "the request was accepted")
		assert.Empty(t, h.lost)
		assert.Empty(t, next.held)
		_ = h.release("done")
	})
}
