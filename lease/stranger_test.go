package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAHandoverNamesAToleratedStranger(t *testing.T) {
	for after, named := range map[time.Duration]bool{time.Second: true, strangerMemory: false} {
		pair(t, ours, func(_, _ *instance, h, next *hold, held *Held) {
			held.Tolerated(stranger)
			sleep(after)
			h.stops("stopped by a test")
			got := next.acquired().Contested
			require.Equal(t, named, got != nil && got.MAC == stranger, "after %s: %v", after, got)
		})
	}
}
