package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// TestOwnerWithoutServersLeaves cuts only the owner off from Consul's servers. Gossip works, so its session lasts a minute.
// The owner is the preferred host, and must not get the address back on the strength of its outdated member key.
func TestOwnerWithoutServersLeaves(t *testing.T) {
	for name, tt := range map[string]struct {
		leave      func(s script, owner *host) (undo func())
		moves, gap time.Duration // within
	}{
		"stopped": {func(s script, h *host) func() { return forLong(terminate)(s.cluster, s.on(h)) }, 3 * sec, 500 * ms},
		"killed":  {func(s script, h *host) func() { return forLong(kill)(s.cluster, s.on(h)) }, 10 * sec, 1500 * ms},
		"unfit":   {func(_ script, h *host) func() { return h.killService(web.Service) }, 5 * sec, 500 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 3, func(t *testing.T, seed uint64) {
				cfg := checkedFailover()
				cfg.VIPs[0].PreemptDelay = config.DefaultPreemptDelay
				s := newScript(t, seed, cfg, 3)
				s.perform(func() {
					owner, moves, gap := s.owner(), s.watchMoves(), s.watchGap(s.addr)
					defer owner.blockServerPort()()
					time.Sleep([]time.Duration{6 * sec, 15 * sec, 32 * sec}[seed]) // the last is after the hold deadline
					defer tt.leave(s, owner)()
					assert.True(t, eventually(tt.moves, func() bool { return moves() > 0 }), "the address has not moved")
					time.Sleep(15 * sec)
					assert.Equal(t, 1, moves())
					assert.Less(t, gap(), tt.gap)
					assert.True(t, s.ownerHoldsLock())
				})
			})
		})
	}
}
