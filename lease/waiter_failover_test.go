package lease

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestAMemberPublishesFailover(t *testing.T) {
	bubble(t, func(b *instance) {
		for want, lock := range map[string]testLock{
			"":                         {Name: vip, Failover: true, Ineligible: assert.AnError},
			"h1 has another on_outage": {Name: vip},
			"h1: the cap is set":       {Name: vip, Failover: true, FailoverOff: "the cap is set"},
		} {
			b.contender(lock)
			synctest.Sleep(time.Second)
			s, _ := b.process.State()
			require.Len(t, s.Interests(vip), 1)
			if want == "" {
				assert.NoError(t, s.NoFailover(vip))
			} else {
				assert.EqualError(t, s.NoFailover(vip), want)
			}
		}
	})
}

func TestAnswersWaitsForTheLeader(t *testing.T) {
	bubble(t, func(b *instance) {
		k := b.process
		answers := func() bool {
			ctx, cancel := context.WithTimeout(b.t.Context(), time.Second)
			defer cancel()
			return k.Answers(ctx, k.Now())
		}
		synctest.Sleep(time.Minute)
		require.True(t, answers())
		_, changed := k.Outage()
		b.answerAll(http.StatusInternalServerError)
		synctest.Sleep(time.Minute)
		receive(t, changed, "the outage")
		failing, changed := k.Outage()
		require.True(t, failing)
		require.False(t, answers())
		b.answerAll(0)
		require.True(t, answers(), "without a session, and without the pause after a failure")
		receive(t, changed, "the end of the outage")
	})
}

func TestAnUnansweredWriteIsAnOutage(t *testing.T) {
	for status, want := range map[int]bool{http.StatusInternalServerError: true, http.StatusConflict: false} {
		bubble(t, func(b *instance) {
			synctest.Sleep(time.Minute + time.Second/3)
			b.consul.On(simconsul.Only("/v1/txn", simconsul.Answer(status, "application/json", `{"Errors":[{"OpIndex":0,"What":"no"}]}`)))
			b.contender(ours)
			synctest.Sleep(time.Millisecond)
			assert.Equal(t, want, b.process.recentOutage())
			b.consul.On(nil)
		})
	}
}

func TestAServingProcessTakesTheLockFirst(t *testing.T) {
	for name, record := range map[string]string{
		"of a keeper": `{"state":"held","node":"h2","keep":"0202030405ff"}`,
		"contested":   `{"state":"contested","node":"h2","contested":{"mac":"02:00:00:00:00:09","tries":9}}`,
	} {
		bubble(t, func(b *instance) {
			b.consul.Put(lockKey, record, "")
			b.drain("h1")
			synctest.Sleep(time.Minute)
			b.process.contact.noteSevere(b.process.now())
			lock, began := unfit(true), time.Now()
			lock.Serving = true
			h := b.holdLock(lock)
			assert.Equal(t, kv.ParseRecord([]byte(record)), h.acquired().acquired.Previous, name)
			assert.Zero(t, time.Since(began), name)
			_ = h.release("done")
		})
	}
}

func TestWhoGetsTheLockOfAnUnboundHolder(t *testing.T) {
	bubble(t, func(b *instance) {
		b.holdLock(ours).acquired()
		v := observed{State: &kv.State{Members: map[string]kv.Member{"h2": {Session: "s", VIPs: map[string]kv.Rank{vip: {Priority: 100}}}}}}
		for reason, want := range map[error]bool{kv.ErrServed: false, kv.ErrUnfit: true} {
			h := &Hold{process: b.process, acquired: Acquisition{Previous: kv.Record{State: kv.RecordHandover, From: "h1", Hops: 1}}}
			h.acquired.Previous.Explain(reason)
			_, transfers := (&maintainer{lock: &Lock{Name: vip}, hold: h}).standIn(v, &Terms{ServedBy: "h2"})
			assert.Equal(t, want, transfers, reason)
		}
	})
}

func TestAnUnboundHolderTransfersToTheNodeThatServes(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Put(lockKey, `{"state":"held","node":"h3"}`, "")
		b.drain("h2")
		running, ended := b.holdUnserved()
		<-running
		servedBy, serving := ours, ours
		servedBy.ServedBy, serving.Serving = "h2", true
		b.contender(servedBy)
		synctest.Sleep(time.Minute)
		require.Empty(t, ended, "h2 is no member yet")
		o := b.second()
		next := o.holdLock(serving)
		got := next.acquired()
		assert.True(t, got.acquired.Previous.Stopped(), "h1 sends no released frame")
		assert.Equal(t, []kv.Before{{Node: "h3"}}, got.acquired.Before)
		end := receive(t, ended, "the end of the hold")
		assert.Equal(t, Transferred, end.Kind)
		require.ErrorIs(t, end.Reason, kv.ErrServed)
		_ = next.release("done")
		require.NoError(t, o.stop())
	})
}

func TestAFreeLockIsLeftToTheNodeThatServes(t *testing.T) {
	for serves, want := range map[time.Duration]time.Duration{5 * time.Second: 5 * time.Second, time.Minute: outageGrace} {
		bubble(t, func(b *instance) {
			synctest.Sleep(time.Minute)
			lock, began := ours, time.Now()
			lock.ServedBy = "h2"
			h := b.holdLock(lock)
			c := b.contenders[vip]
			defer time.AfterFunc(serves, func() { c.Set(ours.Terms) }).Stop()
			synctest.Sleep(time.Second)
			assert.Contains(t, c.Waiting(), "h2")
			h.acquired()
			assert.Equal(t, want, time.Since(began))
			h.stops("done")
		})
	}
}

func TestANonceIsNoSignal(t *testing.T) {
	for range 5000 {
		nonce := newNonce()
		require.False(t, strings.HasPrefix(nonce, "fe") || strings.HasPrefix(nonce, "01"), nonce)
	}
}

// An owner that returns from its own outage finds the lock with a member that waits for it, or that has replaced it.
func TestAnotherHolderAfterAnOutage(t *testing.T) {
	const waits, serves = `{"state":"held","node":"h2","session":"other","before":[{"node":"h1"}]}`, `{"state":"held","node":"h2","session":"other"}`
	for name, tt := range map[string]struct {
		failover, outage bool
		record           string
		keeps            bool
	}{
		"it waits":          {true, true, waits, true},
		"it serves":         {true, true, serves, false},
		"without an outage": {true, false, waits, false},
		"without failover":  {false, true, waits, false},
	} {
		bubble(t, func(b *instance) {
			lock := keptLock()
			lock.Failover = tt.failover
			h := b.holdLock(lock)
			held := h.acquired()
			synctest.Sleep(time.Second)
			if tt.outage {
				b.process.contact.noteRequest(context.DeadlineExceeded, b.process.now())
			}
			b.consul.Put(lockKey, tt.record, "other")
			_ = h.ends(LockLost)
			assert.Equal(t, tt.keeps, held.Ended().Outage, name)
		})
	}
}

func TestFreeLeavesTheHolderInTheRecord(t *testing.T) {
	trio(t, func(c *cluster) {
		index, victim := c.h1.consul.Get(lockKey).ModifyIndex, c.h1.session("h1")
		c.h3.process.Free(c.h3.t.Context(), vip, index-1, assert.AnError)
		require.Equal(t, victim, c.h1.consul.Get(lockKey).Session, "the key has changed since")

		c.h3.process.Free(c.h3.t.Context(), vip, index, assert.AnError)
		got := c.second.acquired()
		assert.Equal(t, []kv.Before{{Node: "h1", Owner: ours.Owner, TTL: "30s"}}, got.acquired.Before, "it needs a proof")
		assert.Empty(t, got.acquired.TookFrom)
		assert.Equal(t, assert.AnError.Error(), got.acquired.Previous.Reason)
		assert.Equal(t, "h1", got.acquired.Previous.Unheard.Node)
		<-c.owner.result
	})
}

// The holder's signal that it has stopped may be handled after the write that takes the lock back from a dead successor.
func TestFreeLeavesALockThatWasTakenBack(t *testing.T) {
	trio(t, func(c *cluster) {
		holder := c.h1.session("h1")
		c.h1.consul.Put(lockKey, `{"state":"handover","from":"h1","node":"h1","session":"`+holder+`"}`, holder)
		synctest.Wait()
		c.h3.process.Free(c.h3.t.Context(), vip, c.h1.consul.Get(lockKey).ModifyIndex, assert.AnError)
		assert.Equal(t, holder, c.h1.consul.Get(lockKey).Session)
	})
}

// A member that is cut off finds every address silent, and its write may arrive when the line is back.
func TestFreeNeedsALivingSession(t *testing.T) {
	trio(t, func(c *cluster) {
		before, session := c.h1.consul.Get(lockKey), c.h1.session("h3")
		// The session ends while the write is under way. Any earlier, h3 might get a new one first.
		c.h1.consul.On(simconsul.Only("/v1/txn", func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(body(r), lockKey) {
				c.h1.consul.Destroy(session)
			}
			return false
		}))
		c.h3.process.Free(c.h3.t.Context(), vip, before.ModifyIndex, assert.AnError)
		assert.NotContains(t, c.h1.consul.Sessions(), session, "h3 has sent no write")
		assert.Equal(t, before.Session, c.h1.consul.Get(lockKey).Session)
	})
}
