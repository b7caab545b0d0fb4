package lease

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// preparation records the calls of a lock's Prepare and Kept.
type preparation struct {
	takes       time.Duration
	calls, kept atomic.Int32
	reason      atomic.Pointer[error]
}

// lock returns the test's lock with a Prepare that takes the given time.
func (p *preparation) lock(timeout time.Duration) testLock {
	lock := ours
	lock.PrepareTimeout = timeout
	lock.prepare = func(ctx context.Context, reason error) {
		p.calls.Add(1)
		p.reason.Store(&reason)
		select {
		case <-time.After(p.takes):
		case <-ctx.Done():
		}
	}
	lock.kept = func() { p.kept.Add(1) }
	return lock
}

// The owner keeps the lock until Prepare returns or times out.
func TestPrepareComesBeforeTheEnd(t *testing.T) {
	for name, end := range map[string]struct {
		leave  func(b *instance, h *holdCall)
		alone  bool // no other member is there
		kind   EndKind
		reason string
	}{
		"drained":               {func(b *instance, _ *holdCall) { b.drain("h1") }, false, Transferred, kv.ErrDrained.Error()},
		"stopped":               {func(_ *instance, h *holdCall) { h.cancel(assert.AnError) }, false, Transferred, assert.AnError.Error()},
		"stopped alone":         {func(_ *instance, h *holdCall) { h.cancel(assert.AnError) }, true, Stopped, assert.AnError.Error()},
		"pinned to nobody":      {func(b *instance, _ *holdCall) { b.consul.Put(pinKey, kv.Nobody, "") }, false, Released, kv.ErrNobody.Error()},
		"drained, then stopped": {func(b *instance, h *holdCall) { b.drain("h1"); synctest.Sleep(time.Second); h.cancel(assert.AnError) }, false, Transferred, kv.ErrDrained.Error()},
	} {
		for takes, want := range map[time.Duration]time.Duration{3 * time.Second: 3 * time.Second, time.Hour: 5 * time.Second} {
			t.Run(name, func(t *testing.T) {
				p := &preparation{takes: takes}
				bubble(t, func(b *instance) {
					h := b.holdLock(p.lock(5 * time.Second))
					h.acquired()
					if !end.alone {
						o := b.second()
						next := o.holdLock(ours)
						defer func() {
							_ = next.release("done")
							require.NoError(t, o.stop())
						}()
					}
					synctest.Sleep(5 * time.Second)
					began := time.Now()
					end.leave(b, h)
					h.ends(end.kind)
					assert.InDelta(t, want.Seconds(), time.Since(began).Seconds(), 0.1)
					assert.Equal(t, int32(1), p.calls.Load())
					assert.ErrorContains(t, *p.reason.Load(), end.reason)
					assert.Zero(t, p.kept.Load())
				})
			})
		}
	}
}

// The loss of a lock ends the hold at once, even while Prepare runs.
func TestPrepareDoesNotDelayALoss(t *testing.T) {
	p := &preparation{takes: time.Minute}
	pair(t, p.lock(time.Minute), func(b, _ *instance, h, _ *holdCall, _ *Hold) {
		b.drain("h1")
		synctest.Sleep(time.Second)
		require.Equal(t, int32(1), p.calls.Load())
		before := time.Since(b.start)
		b.consul.Delete(lockKey)
		assert.Equal(t, before, <-h.lost)
		h.ends(LockLost)
	})
}

// A lock that nobody serves yet needs no Prepare.
func TestPrepareIsForServedLocks(t *testing.T) {
	p := &preparation{takes: time.Hour}
	bubble(t, func(b *instance) {
		ctx, cancel := context.WithCancelCause(context.Background())
		c := b.contender(p.lock(time.Hour))
		running, ended := make(chan struct{}), make(chan End)
		go func() {
			ended <- holdWhile(ctx, c, func(ctx context.Context, _ *Hold) Result {
				close(running)
				<-ctx.Done()
				return Result{}
			})
		}()
		<-running
		cancel(assert.AnError)
		assert.Equal(t, Stopped, (<-ended).Kind)
		assert.Zero(t, p.calls.Load())
		b.close(vip)
	})
}

// Kept tells that the lock stays after all, and Prepare comes again before the next try.
func TestKept(t *testing.T) {
	p := &preparation{takes: 3 * time.Second}
	pair(t, p.lock(5*time.Second), func(b, _ *instance, h, next *holdCall, _ *Hold) {
		var tries atomic.Int32
		b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(body(r), `"Verb":"unlock"`) && tries.Add(1) == 1 {
				return simconsul.Answer(409, "application/json", `{"Errors":[{"OpIndex":1,"What":"no"}]}`)(w, r)
			}
			return false
		}))
		began := time.Now()
		b.drain("h1")
		next.acquired()
		assert.Equal(t, 2*p.takes+retryDelay, time.Since(began))
		assert.Equal(t, int32(2), p.calls.Load())
		assert.Equal(t, int32(1), p.kept.Load())
		h.ends(Transferred)
		b.consul.On(nil)
	})
}

// A transfer does not happen if it is not wanted any more when Prepare returns.
func TestTransferIsCancelledDuringPrepare(t *testing.T) {
	p := &preparation{takes: 3 * time.Second}
	pair(t, p.lock(5*time.Second), func(b, _ *instance, h, next *holdCall, _ *Hold) {
		b.drain("h1")
		synctest.Sleep(time.Second)
		b.undrain("h1")
		settle()
		require.Empty(t, next.held)
		assert.Equal(t, int32(1), p.calls.Load())
		assert.Equal(t, int32(1), p.kept.Load())
		h.stops("done")
	})
}

// Consul's leader dies while Prepare runs. A transfer now would leave the address without an owner.
func TestLeaderDiesDuringPrepare(t *testing.T) {
	p := &preparation{takes: 3 * time.Second}
	pair(t, p.lock(5*time.Second), func(b, _ *instance, h, next *holdCall, _ *Hold) {
		b.drain("h1")
		synctest.Sleep(time.Second)
		noLeader := simconsul.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
			return !strings.HasPrefix(r.URL.Path, "/v1/agent/") && noLeader(w, r)
		})
		synctest.Sleep(12 * time.Second)
		require.Empty(t, h.lost, "the owner has stopped serving")
		assert.Equal(t, int32(1), p.calls.Load(), "Prepare does not run again without a leader")
		assert.Equal(t, int32(1), p.kept.Load())
		b.consul.On(nil)
		next.acquired()
		h.ends(Transferred)
	})
}

func TestFailing(t *testing.T) {
	lock := ours
	lock.Failing = assert.AnError
	pair(t, lock, func(b, o *instance, h, next *holdCall, _ *Hold) {
		v, _ := o.process.latest.Get()
		assert.Equal(t, map[string][]string{assert.AnError.Error(): {vip}}, v.Members["h1"].Failing)
		assert.Empty(t, v.Members["h2"].Failing, "it holds nothing")
		assert.Contains(t, v.Remarks(vip), "failing on h1: "+assert.AnError.Error())
		b.contenders[vip].Set(ours.Terms)
		synctest.Sleep(time.Second)
		v, _ = o.process.latest.Get()
		assert.Empty(t, v.Members["h1"].Failing)
		h.stops("done")
		next.acquired()
	})
}

// The successor leaves while the owner prepares. The next one gets the lock without another Prepare.
func TestPrepareWhileTheSuccessorChanges(t *testing.T) {
	p := &preparation{takes: 3 * time.Second}
	pair(t, p.lock(5*time.Second), func(b, _ *instance, h, _ *holdCall, _ *Hold) {
		third, lesser := b.node("h3"), ours
		lesser.Priority++
		last := third.holdLock(lesser)
		synctest.Sleep(5 * time.Second)
		b.drain("h1")
		synctest.Sleep(time.Second)
		b.drain("h2")
		h.ends(Transferred)
		assert.Equal(t, int32(1), p.calls.Load())
		assert.Zero(t, p.kept.Load())
		_ = last.release("done")
		require.NoError(t, third.stop())
	})
}
