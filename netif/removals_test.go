package netif

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRemovedByUs(t *testing.T) {
	newNetns(t)
	index := newVeth(t, "eth0", "peer0")
	disablePromotion(t, "eth0")
	h := newHost(t)
	bind := func(p string) *Address {
		a, err := h.Bind(index, prefix(p), time.Minute)
		require.NoError(t, err)
		return a
	}
	restore := func(a *Address) (byUs bool) {
		restored, err := a.Refresh(time.Minute)
		require.NoError(t, err)
		require.True(t, restored)
		return a.RemovedByUs()
	}
	primary, secondary, other := bind("10.1.0.1/24"), bind("10.1.0.2/24"), bind("10.2.0.1/24")

	require.NoError(t, primary.Unbind())
	operatorRemoves(t, "eth0", "10.2.0.1/24")
	assert.True(t, restore(secondary))
	assert.False(t, restore(other), "an address of another subnet")

	operatorRemoves(t, "eth0", "10.1.0.2/24")
	assert.False(t, restore(secondary), "our removal explains only one")
}
