package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// TestConsulUpgradeMovesNothing restarts Consul on each of three hosts that are its servers. One of them is the leader.
func TestConsulUpgradeMovesNothing(t *testing.T) {
	inVariants(t, 9, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			moves, gap := s.watchMoves(), s.watchGap(s.addr)
			for i, h := range s.hosts {
				h.consul.Kill()
				if uint64(i) == seed%3 {
					s.consul.KillLeader(3 * sec)
				}
				time.Sleep(8 * sec)
				h.consul.Start()
				time.Sleep(time.Duration(1+seed/3*5) * sec)
			}
			time.Sleep(resumesWithin)
			assert.Zero(t, moves())
			assert.Zero(t, gap())
			assert.True(t, s.ownerHoldsLock())
		})
	})
}

// TestStandInOutlastsRestartOfConsulAgents lets a standby get the lock seconds before the stand-in can get a session.
func TestStandInOutlastsRestartOfConsulAgents(t *testing.T) {
	inVariants(t, 8, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			first := s.owner()
			standbys := s.hostsWhere(func(h *host) bool { return h != first })
			for _, h := range s.hosts {
				h.consul.Kill()
			}
			time.Sleep(2 * sec)
			defer s.powerOff(first)()
			time.Sleep(35 * sec)
			standIn, moves, gap := s.owner(), s.watchMoves(), s.watchGap(s.addr)
			for _, h := range standbys {
				if h != standIn {
					h.consul.Start()
				}
			}
			time.Sleep(time.Duration(seed) * 700 * ms)
			if assert.NotNil(t, standIn) {
				standIn.consul.Start()
			}
			time.Sleep(2 * resumesWithin)
			assert.Zero(t, moves())
			assert.Zero(t, gap())
			assert.True(t, s.ownerHoldsLock())
		})
	})
}

// TestOwnerThatGetsNoSessionGivesWay leaves the owner's Consul agent down.
func TestOwnerThatGetsNoSessionGivesWay(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		s.perform(func() {
			moves, gap := s.watchMoves(), s.watchGap(s.addr)
			defer s.owner().killConsulAgent()()
			time.Sleep(30 * sec)
			assert.Equal(t, 1, moves())
			assert.Less(t, gap(), givesWayWithin)
			assert.True(t, s.ownerHoldsLock())
		})
	})
}
