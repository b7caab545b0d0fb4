package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// TestDeathOfTheLeaderCostsLittleMore kills the owner's host together with Consul's leader. The misses take 200 ms. Neither
// the question to the leader nor a proof comes on top.
func TestDeathOfTheLeaderCostsLittleMore(t *testing.T) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			time.Sleep(time.Duration(seed) * 7 * ms)
			gap := s.watchGap(s.addr)
			s.consul.KillLeader(10 * sec)
			defer s.powerOff(s.owner())()
			time.Sleep(resumesWithin)
			assert.True(t, s.ownerHoldsLock())
			assert.Less(t, gap(), 275*ms)
		})
	})
}
