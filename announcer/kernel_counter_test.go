package announcer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestKernelCountsOnlyUnicastsForThisHost(t *testing.T) {
	const packets = 100 // more than the socket holds
	ours, peer := newSegment(t)
	tap := peer.tap(t)
	counter, err := ours.runPinging(t, IPv4).unicasts()
	require.NoError(t, err)
	defer counter.Close()
	for _, to := range []string{"ffffffffffff", "01005e000001", "020000000077", "020000000001"} {
		for range packets {
			tap.send(t, append(unhex(t, to+"020000000099 88b5"), make([]byte, 46)...))
		}
	}
	counted := 0
	require.Eventually(t, func() bool {
		counted += counter.Take()
		return counted >= packets
	}, kernelTimeout, time.Millisecond)
	require.Equal(t, packets, counted+counter.Take())
}
