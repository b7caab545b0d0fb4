package simulation

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// Hosts with equal priorities keep trying an address that none of them can bind. The others still spread after a
// host's absence, and then rest.
func TestAddressesSpreadAndRestBesideARetriedOne(t *testing.T) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		cfg := plainConfig(3 + int(seed/2))
		for i := range cfg.VIPs {
			cfg.VIPs[i].PreemptDelay = []time.Duration{sec, config.DefaultPreemptDelay}[seed%2]
		}
		s := newScript(t, seed, cfg, 3)
		s.nuisances = nuisances{unservable}
		s.perform(func() {
			absent := s.owner()
			start := s.stopProcess(absent)
			time.Sleep(time.Minute)
			start()
			time.Sleep(2 * time.Minute)
			assert.True(t, slices.ContainsFunc(s.addrs, func(addr netip.Addr) bool { return s.ownerOf(addr) == absent }), "no address returns")
			moves := s.moves()
			time.Sleep(3 * time.Minute)
			assert.Equal(t, moves, s.moves())
		})
	})
}
