package lease

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/state"
)

// The record of an owner tells from whom it has the lock, and why.
func TestTheRecordTellsOfTheMove(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *hold, _ *Held) {
		sleep(settleDelay)
		require.Nil(t, b.record().Moved, "there was no owner before the first")
		h.stops("stopped by a test")
		next.acquired()
		sleep(settleDelay)
		require.Equal(t, &state.Moved{From: "h1", Reason: "stopped by a test"}, b.record().Moved)
		require.Equal(t, "h2", b.record().Node)
	})
}
