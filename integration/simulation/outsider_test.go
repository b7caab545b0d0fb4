package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// An outsider is a standby that has lost its session while other hosts have Consul.

// checkedLocally is the shipped configuration with failover, and a local check of the service web.
func checkedLocally() config.Config { return requiring(shippedFailover(), locally(web)) }

// TestOutsider lets the owner's service die while the only other host with a living service has no Consul. The address goes
// there, and stays. That host is the last in line, so with many hosts its turn to bid comes after more than a second.
func TestOutsider(t *testing.T) {
	for name, hosts := range map[string]int{"two hosts": 2, "three hosts": 3, "fourteen hosts": 14} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 6, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, checkedLocally(), hosts)
				s.perform(func() {
					owner := s.owner()
					outsider := s.withLastInLine(owner)[1]
					outsider.consul.Leave()
					defer outsider.startConsulAgent()
					for _, h := range s.hostsWhere(func(h *host) bool { return h != owner && h != outsider }) {
						defer h.killService(web.Service)()
					}
					time.Sleep(5 * sec)
					moves := s.watchMoves()
					defer owner.killService(web.Service)()
					time.Sleep(5 * sec)
					assert.True(t, s.owner() == outsider, "the outsider does not serve")
					time.Sleep(20 * sec)
					assert.Equal(t, 1, moves(), "the address moves")
				})
			})
		})
	}
}

// ownerFailsBesideAnOutsider kills the standby's Consul agent, and long afterwards the owner's service.
func ownerFailsBesideAnOutsider(s script, owner *host) {
	defer s.begin("agent killed", s.otherThan(owner))()
	time.Sleep(2 * outlasts)
	s.judge.then(fault{}, availability.FailedCheck, owner)
	defer owner.killService(web.Service)()
	time.Sleep(outlasts)
}

// TestOutsiderIsOwed shows that the judge expects the move. Random faults end too soon for that.
func TestOutsiderIsOwed(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedLocally(), 2)
		require.Empty(t, s.judged(func() { ownerFailsBesideAnOutsider(s, s.owner()) }))
	})
}

// TestOutsiderNeedsALocalCheck lets both services die. If only Consul checks them, the outsider still believes that its own lives.
func TestOutsiderNeedsALocalCheck(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, requiring(shippedFailover(), web), 2)
		s.perform(func() {
			owner := s.owner()
			outsider := s.otherThan(owner)
			outsider.consul.Leave()
			defer outsider.startConsulAgent()
			time.Sleep(5 * sec)
			defer outsider.killService(web.Service)()
			defer owner.killService(web.Service)()
			time.Sleep(20 * sec)
			assert.True(t, s.owner() == owner, "the outsider has taken the address")
		})
	})
}
