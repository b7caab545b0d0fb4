package pace

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestShareOf(t *testing.T) {
	for _, tt := range []struct {
		rate, hosts, frames int
		rotates             bool
	}{
		{15, 1, 4, false}, // so that a third host can join
		{15, 3, 4, false},
		{15, 4, 4, true},
		{15, 20, 4, true},
		{25, 5, 4, false},
		{100, 3, 26, false},
		{100, 20, 4, false},
		{100, 21, 26, true},
	} {
		s := ShareOf(tt.rate, Place{Of: tt.hosts}, Place{Index: -1})
		assert.Equal(t, tt.frames, s.Frames, "%+v", tt)
		assert.Equal(t, tt.rotates, s.Rotates(), "%+v", tt)
	}
}

func TestAHostThatOthersDoNotCountAsksNobody(t *testing.T) {
	for _, hosts := range []int{0, 2, 7} {
		s := ShareOf(15, Place{Index: -1, Of: hosts}, Place{Index: -1, Of: 1})
		assert.Equal(t, never, s.opensIn(time.Now()), "%d hosts", hosts)
	}
}

func TestTheOnlyHolderNeedNotWait(t *testing.T) {
	s := ShareOf(15, Place{Index: 7, Of: 20}, Place{Of: 1})
	for d := time.Duration(0); d < time.Minute; d += 70 * time.Millisecond {
		require.Zero(t, s.opensIn(time.Now().Add(d)))
	}
}

// The worst port sends its own share, and answers that of every other host that may ask within a window. The clocks
// differ as much as they may.
func TestSharesFitThePort(t *testing.T) {
	const step = 10 * time.Millisecond
	for _, rate := range []int{15, 16, 24, 50} {
		for _, hosts := range []int{3, 4, 5, 7, 20} {
			for _, holders := range []int{1, 2, hosts} {
				asked := make([]time.Time, hosts)
				for d := time.Duration(0); d < 2*time.Duration(hosts)*SlotTime; d += step {
					now, frames := time.Unix(1_800_000_000, 0).Add(d), 0
					for i := range hosts {
						s := ShareOf(rate, Place{i, hosts}, Place{i, holders})
						if s.opensIn(now.Add(time.Duration(i%2)*clockSkew)) == 0 {
							asked[i] = now
						}
						if i == hosts-1 || now.Sub(asked[i]) < Window {
							frames += s.Frames
						}
					}
					if frames > rate-rate/5 {
						t.Fatalf("%d frames with a rate of %d, %d hosts and %d holders", frames, rate, hosts, holders)
					}
				}
				require.NotContains(t, asked, time.Time{}, "a host never asked")
			}
		}
	}
}
