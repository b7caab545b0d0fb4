package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// TestHistoryOfAnOwnerThatComesBack lets a pinned owner take its address again, after a boot and after a restart.
func TestHistoryOfAnOwnerThatComesBack(t *testing.T) {
	for name, want := range map[string]cause.Cause{"crash": cause.DeadHost, "kill for long": cause.DeadProcess} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, shippedConfig(), 2)
				s.withChronicle()
				s.perform(func() {
					owner := s.owner()
					defer s.written(s.keys.Pin(s.addr.String()), owner.name)()
					time.Sleep(5 * sec)
					s.suffers(name, owner, 20*sec)
					time.Sleep(time.Minute)
					events := s.events()
					lost, back := events[len(events)-2], events[len(events)-1]
					assert.Equal(t, want, lost.Cause, "%+v", events)
					assert.Equal(t, want == cause.DeadHost, back.Down.Duration() == back.Time.Sub(lost.Time), "%+v", events)
				})
			})
		})
	}
}
