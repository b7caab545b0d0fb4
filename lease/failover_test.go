package lease

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/state"
)

func TestAMemberPublishesFailover(t *testing.T) {
	bubble(t, func(b *instance) {
		for want, lock := range map[string]Lock{
			"":                         {Name: vip, Failover: true, Ineligible: assert.AnError},
			"h1 has another on_outage": {Name: vip},
			"h1: the cap is set":       {Name: vip, Failover: true, FailoverOff: "the cap is set"},
		} {
			b.contender(lock)
			sleep(time.Second)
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
		sleep(time.Minute)
		require.True(t, answers())
		_, changed := k.Outage()
		b.answerAll(http.StatusInternalServerError)
		sleep(time.Minute)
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
			sleep(time.Minute + time.Second/3)
			b.consul.On(simconsul.Only("/v1/txn", simconsul.Answer(status, "application/json", `{"Errors":[{"OpIndex":0,"What":"no"}]}`)))
			b.contender(ours)
			sleep(time.Millisecond)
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
			sleep(time.Minute)
			b.process.contact.noteSevere(b.process.now())
			lock, began := unfit(true), time.Now()
			lock.Serving = true
			h := b.holdLock(lock)
			assert.Equal(t, state.ParseRecord([]byte(record)), h.acquired().Previous, name)
			assert.Zero(t, time.Since(began), name)
			_ = h.release("done")
		})
	}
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
		sleep(time.Minute)
		require.Empty(t, ended, "h2 is no member yet")
		o := b.second()
		next := o.holdLock(serving)
		got := next.acquired()
		assert.True(t, got.Previous.Stopped(), "h1 sends no released frame")
		assert.Equal(t, []state.Before{{Node: "h3"}}, got.Before)
		end := receive(t, ended, "the end of the hold")
		assert.Equal(t, Transferred, end.Kind)
		require.ErrorIs(t, end.Reason, state.ErrServed)
		_ = next.release("done")
		require.NoError(t, o.stop())
	})
}

func TestAFreeLockIsLeftToTheNodeThatServes(t *testing.T) {
	for serves, want := range map[time.Duration]time.Duration{5 * time.Second: 5 * time.Second, time.Minute: aftermath} {
		bubble(t, func(b *instance) {
			sleep(time.Minute)
			lock, began := ours, time.Now()
			lock.ServedBy = "h2"
			h := b.holdLock(lock)
			c := b.contenders[vip]
			defer time.AfterFunc(serves, func() { c.Set(ours) }).Stop()
			sleep(time.Second)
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
