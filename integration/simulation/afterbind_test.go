package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// TestKilledAfterABind kills an owner before, in and after the quiet period that follows its bind. Its kernel must keep the address
// as long as at any other time, and within that period at most 2 s longer. The successor must follow at once.
func TestKilledAfterABind(t *testing.T) {
	for _, after := range []time.Duration{500 * ms, 1900 * ms, 3900 * ms, 4100 * ms} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			inVariants(t, len(outageModes), func(t *testing.T, seed uint64) {
				cfg := shippedConfig()
				cfg.VIPs[0].OnOutage = outageModes[seed]
				s := newScript(t, seed, cfg, 3)
				s.perform(func() {
					first := s.owner()
					terminate(s.cluster, s.on(first))
					if !assert.True(t, eventually(sec, func() bool { return s.owner() != nil && s.owner() != first }), "the handover") {
						return
					}
					owner := s.owner()
					var bound, gone time.Duration
					s.locked(func() { bound = owner.kernel.bound })
					time.Sleep(bound + after - s.log.elapsed())
					defer forLong(kill)(s.cluster, s.on(owner))()
					time.Sleep(15 * sec)

					s.locked(func() { gone = owner.kernel.removed[s.addr] })
					longest := availability.Settings{DeadMan: cfg.VIPs[0].DeadMan, JustBound: after < availability.AfterBind}.Lifetime()
					assert.GreaterOrEqual(t, gone-bound-after, cfg.VIPs[0].DeadMan-sec)
					assert.LessOrEqual(t, gone-bound-after, longest+latestRemoval)
					if next := s.owner(); assert.NotNil(t, next) {
						s.locked(func() { bound = next.kernel.bound })
						assert.Less(t, bound-gone, 50*ms, "the time without an owner")
					}
				})
			})
		})
	}
}
