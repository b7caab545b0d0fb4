package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// TestHistoryOfAnOwnerWithoutSuccessor lets a pinned owner fail for two minutes. The judge of the history checks the times.
func TestHistoryOfAnOwnerWithoutSuccessor(t *testing.T) {
	for name, fail := range map[string]func(script, *host) (undo func()){
		"dead host": func(s script, h *host) func() { return s.powerOff(h) },
		"killed":    func(s script, h *host) func() { return forLong(kill)(s.cluster, s.on(h)) },
		"frozen":    func(s script, h *host) func() { return pause(s.cluster, s.on(h)) },
		"cut off":   func(_ script, h *host) func() { return cutOff(h) },
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 3, func(t *testing.T, seed uint64) {
				cfg := shippedConfig()
				cfg.VIPs[0].OnOutage, cfg.VIPs[0].OnLoss = outageModes[min(seed, 2)], config.LossContend
				s := newScript(t, seed, cfg, 2)
				s.withChronicle()
				s.perform(func() {
					owner := s.owner()
					defer s.written(s.keys.Pin(s.addr.String()), owner.name)()
					time.Sleep(5 * sec)
					undo := fail(s, owner)
					time.Sleep(2 * time.Minute)
					events := s.events()
					last := events[len(events)-1]
					assert.Equal(t, []string{owner.name, ""}, []string{last.From, last.To})
					assert.Equal(t, seed == 0, last.Unlocked == cfg.Consul.SessionTTL, "a host may serve for %s", last.Unlocked)
					undo()
					time.Sleep(time.Minute)
					stays := name != "cut off" || seed == 0 // else the owner has served all the time
					assert.Equal(t, stays, s.events()[len(events)-1].To == "", "whether the outage stays in the history: %+v", s.events())
				}, exitLost)
			})
		})
	}
}
