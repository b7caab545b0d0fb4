package lease

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestAHandoverNamesAToleratedStranger(t *testing.T) {
	for after, named := range map[time.Duration]bool{time.Second: true, strangerMemory: false} {
		pair(t, ours, func(_, _ *instance, h, next *holdCall, held *Hold) {
			held.Tolerated(stranger)
			synctest.Sleep(after)
			h.stops("stopped by a test")
			got := next.acquired().acquired.Contested
			require.Equal(t, named, got != nil && got.MAC == stranger, "after %s: %v", after, got)
		})
	}
}

const stranger = "02:00:00:00:00:66"

// meet has the lock's next owner meet the stranger, as the agent would, and returns
// what it knew of the stranger before.
func (b *instance) meet() (before *kv.Contested) {
	b.t.Helper()
	end := b.run(ours, func(_ context.Context, h *Hold) Result {
		before = h.acquired.Contested
		tries := 0
		if before != nil {
			tries = before.Tries + 1
		}
		return Result{Reason: assert.AnError, Contested: &kv.Contested{MAC: stranger, Tries: tries}}
	})
	require.Equal(b.t, SteppedDown, end.Kind)
	return before
}

// A contested lock is left alone for longer and longer.
func TestContested(t *testing.T) {
	bubble(t, func(b *instance) {
		require.Nil(t, b.meet())
		r := b.record()
		assert.Equal(t, kv.RecordContested, r.State)
		assert.Equal(t, "h1", r.Contested.By)
		assert.Empty(t, b.consul.Get(lockKey).Session)
		since := r.Contested.Since
		for _, backoff := range []time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second, 16 * time.Second, 32 * time.Second, time.Minute, time.Minute} {
			began := time.Now()
			before := b.meet()
			require.NotNil(t, before)
			assert.Equal(t, stranger, before.MAC)
			assert.Equal(t, backoff, time.Since(began))
			assert.Equal(t, since, b.record().Contested.Since)
			assert.Contains(t, string(b.consul.Get("p/.members/h1").Value), vip, "it stays a member")
		}
	})
}

// The next holds remember the stranger for ten minutes.
func TestContestedIsForgotten(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		_ = next.release("done")
		h.stops("done")
		b.meet()
		h = b.hold()
		h.acquired()
		require.NotNil(t, b.record().Contested)
		next = o.hold()
		synctest.Sleep(9 * time.Minute)
		h.stops("stopped")
		got := next.acquired()
		require.NotNil(t, got.acquired.Contested, "another owner")
		synctest.Sleep(2 * time.Minute)
		_ = next.release("done")
		assert.Nil(t, b.record().Contested)
	})
}

// An operator's pin has the address tried at once.
func TestAPinOverridesTheBackoff(t *testing.T) {
	bubble(t, func(b *instance) {
		for range 8 {
			b.meet()
		}
		h := b.hold()
		synctest.Sleep(time.Second)
		require.Empty(t, h.held)
		b.consul.Put(pinKey, "h1", "")
		began := time.Now()
		h.acquired()
		assert.Zero(t, time.Since(began))
		h.stops("done")
	})
}

func TestASilentStrangerEndsTheBackoff(t *testing.T) {
	const s, m = time.Second, time.Minute
	for name, tt := range map[string]struct {
		silentAfter      time.Duration
		answered, remote bool
		waits            []time.Duration
	}{
		"it stays":          {silentAfter: time.Hour, answered: true, waits: []time.Duration{m, m}},
		"it never answers":  {silentAfter: s, waits: []time.Duration{s, m, m}},
		"it comes and goes": {silentAfter: s, answered: true, waits: []time.Duration{s, s, s, s, m, s, m, m, m, m, s}},
		"on another subnet": {silentAfter: s, remote: true, waits: []time.Duration{m}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				for range 8 {
					b.meet()
				}
				b.close(vip) // its Lock asks no strangers
				lock, asking := ours, false
				lock.Remote = tt.remote
				lock.awaitStranger = func(ctx context.Context, mac string) bool {
					assert.Equal(b.t, stranger, mac)
					asking = true
					clock.Sleep(ctx, tt.silentAfter)
					asking = false
					return tt.answered
				}
				var waits []time.Duration
				c := b.contender(lock)
				for range tt.waits {
					began := time.Now()
					holdWhile(b.t.Context(), c, func(_ context.Context, h *Hold) Result {
						waits = append(waits, time.Since(began).Round(s))
						assert.False(b.t, asking, "the question outlasts the wait")
						assert.True(b.t, h.acquired.Vacant, "another machine may have replaced the stranger")
						return Result{Reason: assert.AnError, Contested: &kv.Contested{MAC: stranger, Tries: h.acquired.Contested.Tries + 1}}
					})
				}
				assert.Equal(b.t, tt.waits, waits)
			})
		})
	}
}

func TestEarlyTriesCountForOneConflict(t *testing.T) {
	var e earlyTries
	for _, c := range []kv.Contested{{MAC: stranger}, {MAC: stranger, Since: time.Now()}, {MAC: "02:00:00:00:00:67"}} {
		e.meet(&c)
		assert.True(t, e.take(false, 0), "the first try in %v", c)
		e.meet(&c)
		assert.False(t, e.take(false, 0), "the second try in %v", c)
	}
}

// An owner that exits for a conflict releases its lock, and deletes its member key a moment later. Whenever a better placed
// member joins, the lock must not stay free for longer than that.
func TestAMemberJoinsDuringAConflict(t *testing.T) {
	const exit = 6 * time.Millisecond
	for name, joins := range map[string]time.Duration{"before the release": -exit / 2, "before the exit": exit / 2, "after the exit": 2 * exit} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(owner *instance) {
				with := func(priority int) testLock {
					l := ours
					l.Priority = priority
					return l
				}
				release := time.Now().Add(10 * time.Second)
				go func() {
					owner.run(with(10), func(_ context.Context, h *Hold) Result {
						h.Bound(0)
						time.Sleep(time.Until(release))
						return Result{Reason: errors.New("a conflict"), Contested: &kv.Contested{MAC: "02:00:00:00:ff:01"}}
					})
					time.Sleep(exit)
					owner.process.Leave()
				}()
				standby := owner.node("h3")
				last := standby.holdLock(with(30))
				synctest.Sleep(time.Until(release.Add(joins)))
				joiner := owner.node("h2")
				next := joiner.holdLock(with(20))
				select {
				case <-next.held:
				case <-last.held:
				}
				assert.Less(owner.t, time.Since(release), max(exit, joins)+time.Millisecond, "the time without a holder")
				synctest.Sleep(time.Second)
				_, _ = next.release("done"), last.release("done")
				require.NoError(owner.t, errors.Join(joiner.stop(), standby.stop()))
			})
		})
	}
}
