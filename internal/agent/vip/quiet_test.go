package vip

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

func TestRefreshLifetime(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, test := range map[string]struct{ sessionTTL, endsIn, want time.Duration }{
		"just after a bind":           {30 * s, 4 * s, 9 * s},
		"the last before the period":  {30 * s, 2100 * ms, 9 * s},
		"early in the period":         {30 * s, 1900 * ms, 8 * s},
		"late in the period":          {30 * s, 900 * ms, 7 * s},
		"after the period":            {30 * s, -time.Hour, 7 * s},
		"a short session":             {9500 * ms, 4 * s, 8 * s},
		"dead_man raised by a reload": {5 * s, 4 * s, 7 * s},
	} {
		assert.Equal(t, test.want, refreshLifetime(7*s, test.sessionTTL, test.endsIn), name)
	}
}

func TestSkipsRefresh(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, test := range map[string]struct {
		left, endsIn time.Duration
		want         bool
	}{
		"before the period":      {7 * s, 2100 * ms, false},
		"early in the period":    {7 * s, 1900 * ms, true},
		"late in the period":     {6 * s, 100 * ms, true},
		"after the period":       {7 * s, 0, false},
		"near the hold deadline": {5900 * ms, s, false},
		"unbound":                {-time.Hour, s, false},
	} {
		assert.Equal(t, test.want, skipsRefresh(7*s, test.left, test.endsIn), name)
	}
}

// Another address is bound at any moment, also within the period of this one's bind. The refreshes must pause, and the lifetime
// that a crash would leave must stay within its limits.
func TestQuietPeriod(t *testing.T) {
	const step = 50 * time.Millisecond
	for other := step; other < 2*quietEnds; other += latest.Slot + step {
		t.Run(fmt.Sprint(other), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(func(c *config.VIP) { c.DeadMan = config.DefaultDeadMan })
				var refreshed []time.Duration
				f.onRefresh = func() { refreshed = append(refreshed, f.Now()-other) }
				f.serve(t, free, func(stop stopper) {
					defer stop(stopped)
					for ; f.Now() < other+2*quietEnds; time.Sleep(step) {
						synctest.Wait()
						if f.Now() == other {
							f.vip.env.quiet.schedule(other)
						}
						most := config.DefaultDeadMan
						if f.Now() < quietEnds || f.Now() >= other && f.Now() < other+quietEnds {
							most += quietLasts
						}
						f.mu.Lock()
						left := time.Until(f.expires)
						f.mu.Unlock()
						assert.GreaterOrEqual(t, left, config.DefaultDeadMan-refreshInterval, "at %s", f.Now())
						assert.LessOrEqual(t, left, most, "at %s", f.Now())
					}
				})
				inPeriod := func(at time.Duration) bool { return at > quietEnds-quietLasts && at < quietEnds }
				assert.False(t, slices.ContainsFunc(refreshed, inPeriod), "the refreshes since the other bind: %v", refreshed)
			})
		})
	}
}

// ntpd closes its socket when it finds an address missing.
func TestQuietPeriodFollowsARestoration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			time.Sleep(time.Minute + time.Millisecond)
			f.remove()
			synctest.Wait()
			assert.Equal(t, quietEnds, f.vip.env.quiet.endsIn(f.Now()))
			stop(stopped)
		})
	})
}
