package lease

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSetback(t *testing.T) {
	var s setback
	left, ended := s.left(0)
	assert.Zero(t, left)
	assert.False(t, ended)
	now := time.Hour
	for _, want := range []time.Duration{10 * time.Second, 20 * time.Second, 40 * time.Second, 80 * time.Second, 160 * time.Second, 320 * time.Second, 10 * time.Minute, 10 * time.Minute} {
		assert.True(t, s.begin(now))
		now += want / 2
		assert.False(t, s.begin(now), "another lock of the same loss")
		left, ended = s.left(now)
		assert.Equal(t, want, left)
		assert.False(t, ended)
		now += want
		left, ended = s.left(now)
		assert.Zero(t, left)
		assert.True(t, ended)
		_, ended = s.left(now)
		assert.False(t, ended, "once")
		now += setbackReset - time.Second
	}
	now += time.Second
	assert.True(t, s.begin(now))
	assert.Equal(t, firstSetback, s.length, "ten calm minutes have passed")
}

// The record tells the owner that its lock was taken by a member, also if that has left
// the lock meanwhile.
func TestTakenIsNotLost(t *testing.T) {
	for name, by := range map[string]string{"held": "other", "left": ""} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				h := b.hold()
				h.acquired()
				session := b.consul.Get(lockKey).Session
				b.takenBy(by)
				err := h.ends(Taken)
				require.NotErrorIs(t, err, ErrLockLost)
				require.EqualError(t, err, "taken over by h2: this host did not answer on the wire")
				assert.Contains(t, b.consul.Sessions(), session, "it is not asked about")
				h = b.hold()
				synctest.Wait()
				assert.Equal(t, 1101, b.priority("h1"))
				sleep(firstSetback)
				assert.Equal(t, 100, b.priority("h1"))
				h.cancel(nil)
				<-h.result
			})
		})
	}
}

// takenBy has h2 take the lock, and leaves the session on the key; empty: none.
func (b *instance) takenBy(session string) {
	const record = `{"state":"held","node":"h2","session":"other","reason":"host-dead","took_from":"h1"}`
	if session != "" {
		b.consul.Put(lockKey, record, session)
		return
	}
	own := b.consul.Get(lockKey).Session
	require.NoError(b.t, b.consul.Release(lockKey, record, own))
}

// A host that stands still twice loses two locks, and is a successor as soon as it is back.
func TestTakenTwice(t *testing.T) {
	other := ours
	other.Name = "10.77.0.101"
	bubble(t, func(b *instance) {
		first, second := b.holdLock(ours), b.holdLock(other)
		first.acquired()
		second.acquired()
		o := b.second()
		next, alsoNext := o.holdLock(ours), o.holdLock(other)
		sleep(5 * time.Second)
		o.finds(ours, "h1")
		next.acquired()
		first.ends(Taken)
		first = b.holdLock(ours)
		sleep(time.Second)
		o.finds(other, "h1")
		alsoNext.acquired()
		second.ends(Taken)
		second = b.holdLock(other)
		o.contenders[other.Name].Set(other) // which answers again
		broken := ours
		broken.Unfit = errors.New("no disk")
		o.contenders[vip].Set(broken)
		began := time.Now()
		first.acquired()
		assert.Less(t, time.Since(began), time.Second)
		next.ends(Transferred)
		first.stops("done")
		alsoNext.stops("done")
		second.stops("done")
		require.NoError(t, o.stop())
	})
}
