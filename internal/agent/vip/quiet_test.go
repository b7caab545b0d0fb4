package vip

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// The quiet period lasts from 2 to 4 s after a bind, as docs/internals/protocol.md says.
const (
	quietEnds  = 4 * time.Second
	quietLasts = 2 * time.Second
)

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
							f.vip.env.binder.Address(otherInterface, netip.Prefix{}, f.Now).Put(binding.BidPermit(time.Hour, always))
						}
						most := config.DefaultDeadMan
						if f.Now() < quietEnds || f.Now() >= other && f.Now() < other+quietEnds {
							most += quietLasts
						}
						f.mu.Lock()
						left := time.Until(f.expires)
						f.mu.Unlock()
						assert.GreaterOrEqual(t, left, config.DefaultDeadMan-binding.RefreshInterval, "at %s", f.Now())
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
			before := len(f.refreshes())
			synctest.Sleep(quietEnds)
			assert.Len(t, f.refreshes()[before:], int((quietEnds-quietLasts)/binding.RefreshInterval))
			stop(stopped)
		})
	})
}
