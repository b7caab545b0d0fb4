package lease

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/lease/kv"
)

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
						assert.True(b.t, h.Vacant, "another machine may have replaced the stranger")
						return Result{Reason: assert.AnError, Contested: &kv.Contested{MAC: stranger, Tries: h.Contested.Tries + 1}}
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
