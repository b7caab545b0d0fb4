package simulation

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// A foreign session holds the lock for a while, of which the judge is not told.
func TestAFindingSaysHowLateTheAddressCameBack(t *testing.T) {
	for _, lasts := range []time.Duration{3 * sec, 10 * sec} {
		inVariants(t, 1, func(t *testing.T, seed uint64) {
			s := newScript(t, seed, shippedConfig(), 2)
			var down time.Duration
			found := s.judged(func() {
				gap := s.watchGap(s.addr)
				foreign, err := s.consul.CreateSession(simconsul.Session{Node: s.owner().name})
				assert.NoError(t, err)
				assert.NoError(t, s.consul.Delete(s.lockOf(s.addr)))
				assert.NoError(t, s.consul.Acquire(s.lockOf(s.addr), "", foreign))
				time.Sleep(lasts)
				assert.NoError(t, s.consul.DestroySession(foreign))
				s.judge.awaitServed()
				down = gap()
			})
			first, _, _ := strings.Cut(found, "\n")
			_, said, ok := strings.Cut(strings.TrimSuffix(first, " late"), " came back ")
			require.True(t, ok, "the first line does not say it: %s", found)
			late, err := time.ParseDuration(said)
			require.NoError(t, err)
			assert.InDelta(t, down, late, float64(2*settleStep), found)
		})
	}
}

func TestTheLongestDelayIsReported(t *testing.T) {
	a, b := netip.MustParseAddr("10.77.0.100"), netip.MustParseAddr("10.77.0.101")
	d := delay{due: map[netip.Addr]time.Duration{}}
	assert.Empty(t, d.end(a, sec, true), "in time")
	d.begin(a, sec)
	d.begin(b, sec)
	d.begin(b, 3*sec) // after another fault
	assert.Equal(t, "10.77.0.100 came back 300ms late", d.end(a, 1300*ms, true))
	assert.Equal(t, "10.77.0.101 came back 5s late", d.end(b, 6*sec, true))
	d.begin(a, 10*sec)
	assert.Empty(t, d.end(a, 11*sec, true), "a shorter delay")
	d.begin(a, 20*sec)
	assert.Equal(t, "10.77.0.100 was 7s late when no host could serve it any more", d.end(a, 27*sec, false))
}
