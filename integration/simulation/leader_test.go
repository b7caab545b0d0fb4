package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// TestDeathOfTheLeaderCostsLittleMore kills the owner's host together with Consul's leader. Neither the question to the leader
// nor a proof comes on top of the misses.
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
			assert.Less(t, gap(), tolerated+75*ms)
		})
	})
}

// loseAnswersToSteals makes Consul commit the standbys' transactions after a delay, and answer them too late.
func (s script) loseAnswersToSteals(delay time.Duration) (end func()) {
	standbys := s.standbys()
	for _, h := range standbys {
		h.setFate(func(r simconsul.Request) (fate simconsul.Fate) {
			if r.Path == "/v1/txn" {
				fate.Delay, fate.AnswerDelay = delay, 10*sec
			}
			return fate
		})
	}
	return func() {
		for _, h := range standbys {
			h.setFate(nil)
		}
	}
}

// A standby learns from the keys that its steal has worked, as after an election. Its host check still finds the owner silent.
func TestStealConfirmedLateNeedsNoProof(t *testing.T) {
	lineupSetting{}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
		proofs := strings.Count(l.log.String(), "no station has the address")
		defer l.loseAnswersToSteals(0)()
		defer l.replacedWithin(5 * sec)()
		assert.Equal(t, 1, strings.Count(l.log.String(), "does not answer, confirmed late"))
		assert.Equal(t, proofs, strings.Count(l.log.String(), "no station has the address"))
	})
}

// The host is back before the steal is confirmed, and its kernel has the address for some seconds more.
func TestStealConfirmedAfterTheOwnersReturn(t *testing.T) {
	lineupSetting{}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
		defer l.loseAnswersToSteals(200 * ms)()
		defer forLong(kill)(l.cluster, l.on(l.holder))()
		heal := l.partition(l.holder)
		time.Sleep(tolerated + 150*ms)
		heal()
		l.neverTwo(10 * sec)
		assert.Equal(t, 1, strings.Count(l.log.String(), "does not answer, confirmed late"))
	})
}
