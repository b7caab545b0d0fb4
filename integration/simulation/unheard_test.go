package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// TestUnheardStandIn shows that a host binds beside a stand-in only if all faults of the limit meet, and that the address's lifetime ends it.
func TestUnheardStandIn(t *testing.T) {
	starts := func(s script, h *host) func() { return forLong(kill)(s.cluster, s.on(h)) }
	reloads := func(s script, h *host) func() {
		return s.reconfigure(h, func(cfg *config.Config) { s.removeVIP(cfg, s.addr) })
	}
	listens := func(script, *host) func() { return func() {} }
	for name, c := range map[string]struct {
		leave                  func(script, *host) (join func())
		agentRuns, answersPass bool
		twoOwners              bool
	}{
		"the host starts":                 {leave: starts, twoOwners: true},
		"the host reloads":                {leave: reloads, twoOwners: true},
		"the host has heard the stand-in": {leave: listens},
		"the stand-in's agent runs":       {leave: starts, agentRuns: true},
		"the stand-in's answers pass":     {leave: starts, answersPass: true},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				cfg := site{moreAddrs: 1}.config("failover")
				s := newScript(t, seed, cfg, 3)
				s.perform(func() {
					owner := s.owner()
					s.consul.StopServers(time.Hour)
					defer s.consul.StopServers(sec)
					join := c.leave(s, s.otherThan(owner))
					defer s.powerOff(owner)()
					time.Sleep(3 * sec)
					standIn := s.owner()
					if !assert.NotNil(t, standIn, "nobody has stood in") {
						return
					}
					if !c.agentRuns {
						defer forLong(kill)(s.cluster, s.on(standIn))()
					}
					s.locked(func() { s.net.segment.arpless[standIn.kernel.mac] = !c.answersPass })
					defer s.locked(func() { clear(s.net.segment.arpless) })
					join()
					time.Sleep(availability.Settings{DeadMan: cfg.VIPs[0].DeadMan, JustBound: true}.Lifetime() + latestRemoval)
					assert.Equal(t, c.agentRuns, s.has(standIn), "the stand-in has the address")
				})
				require.Equal(t, c.twoOwners, s.net.needs.of(unheardStandIn) > 0)
			})
		})
	}
}

func TestOnlyAnAddedAddressIsNew(t *testing.T) {
	both := site{moreAddrs: 1}.config("failover")
	kept, added := both.VIPs[0].Addr(), both.VIPs[1].Addr()
	var since configuredSince
	since.note(&both, sec)
	since.note(&config.Config{VIPs: both.VIPs[:1]}, 2*sec)
	since.note(&both, 3*sec)
	since.note(&both, 4*sec)
	assert.Equal(t, sec, since.of(kept))
	assert.Equal(t, 3*sec, since.of(added))
}
