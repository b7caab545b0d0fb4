package announcer

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOwnMACsAreCached(t *testing.T) {
	var l ownMACs
	asked := 0
	ask := func(answer bool) func() bool {
		return func() bool {
			asked++
			return answer
		}
	}
	one, two := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	now := time.Now()
	require.True(t, l.cache(one, now, ask(true)))
	require.False(t, l.cache(two, now, ask(false)))
	require.True(t, l.cache(one, now.Add(ownCacheTime/2), ask(false)), "it is remembered")
	require.Equal(t, 2, asked)
	require.False(t, l.cache(one, now.Add(ownCacheTime), ask(false)), "for a second")
	require.True(t, l.cache(net.HardwareAddr{2}, now, ask(true)), "not an Ethernet address")
}
