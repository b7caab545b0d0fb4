package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/state"
)

func TestAReleasedLockNamesASilentPreviousOwner(t *testing.T) {
	for lasts, want := range map[time.Duration][]state.Before{5 * time.Second: {{Node: "h2", TTL: "15s"}}, time.Millisecond: nil} {
		bubble(t, func(b *instance) {
			b.consul.Put(lockKey, `{"state":"held","node":"h2","ttl":"15s","before":[{"node":"h1"},{}]}`, "")
			served, ended := b.holdBy(func(h *Held) {
				h.Silent(h.Before, lasts)
				h.Bound(0)
			}, Left{})
			<-served
			time.Sleep(time.Second)
			require.Empty(t, b.record().Before)
			b.consul.Put(pinKey, state.Nobody, "")
			<-ended
			assert.Equal(t, state.RecordReleased, b.record().State)
			assert.Equal(t, want, b.record().MayAnswer())
		})
	}
}

func TestAHandoverNamesASilentPreviousOwner(t *testing.T) {
	for lasts, want := range map[time.Duration][]state.Before{5 * time.Second: {{Node: "h3"}, {}}, time.Millisecond: nil} {
		pair(t, ours, func(_, _ *instance, h, next *hold, held *Held) {
			held.Silent([]state.Before{{Node: "h3"}, {Node: "h1"}, {}}, lasts)
			time.Sleep(time.Second)
			h.stops("stopped by a test")
			got := <-next.held
			assert.Equal(t, want, got.Previous.Silent)
			assert.Len(t, got.Before, 1, "only the owner that hands over is waited for")
		})
	}
}
