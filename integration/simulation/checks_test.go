package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// A service recovers on all hosts at once, and another host's key may say so before the owner's does.
func TestOwnerWhoseCheckHasRecoveredKeepsItsGroup(t *testing.T) {
	inVariants(t, 8, func(t *testing.T, seed uint64) {
		cfg := plainConfig(2)
		cfg.Checks = []config.Check{web}
		for i := range cfg.VIPs {
			v := &cfg.VIPs[i]
			v.Group, v.Require, v.WhenNoneFit = "web", []string{web.Name}, config.NoneFitKeep
		}
		s := newScript(t, seed, cfg, 3)
		s.perform(func() {
			var revive []func()
			for _, h := range s.hosts {
				revive = append(revive, h.killService(web.Service))
			}
			time.Sleep(5 * sec)
			before := s.moves()
			for _, f := range revive {
				f()
			}
			time.Sleep(5 * sec)
			assert.Equal(t, before, s.moves())
		})
	})
}

func TestAddressMovesWhenItsSecondCheckFails(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := plainConfig(1)
		cfg.Checks = []config.Check{web, store}
		cfg.VIPs[0].Require, cfg.VIPs[0].WhenNoneFit = []string{web.Name, store.Name}, config.NoneFitKeep
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			owner := s.owner()
			defer owner.killService(store.Name)()
			assert.True(t, eventually(3*sec, func() bool { return s.owner() == s.otherThan(owner) }), "the address has not moved")
		})
	})
}
