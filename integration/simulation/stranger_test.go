package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// The members wait beside an old machine, which stalls between two of their retries, and is then switched off.
func TestStrangerStalls(t *testing.T) {
	for name, cfg := range map[string]config.Config{"release": plainConfig(1), "failover": shippedFailover()} {
		t.Run(name, func(t *testing.T) {
			cfg.VIPs[0].OnConflict = config.ConflictContend
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, cfg, 3)
				s.perform(func() {
					old := &stranger{net: s.net, mac: mac{2, 0, 0, 0, 0xff, 10}, addr: s.addr, mute: true}
					old.arrive()
					s.locked(func() { s.net.segment.transmit(claim(old.mac, everybody, s.addr)) })
					assert.True(t, eventually(2*time.Minute, func() bool {
						c := s.ledger.lock(s.lockOf(s.addr)).Record.Contested
						return c != nil && c.Backoff() >= 30*sec
					}), "the members do not back off")
					served := func() bool { return s.owner() != nil }
					for _, d := range []time.Duration{1200 * ms, 4500 * ms} {
						time.Sleep(sec)
						old.stall(d)
						assert.False(t, eventually(d+sec, served), "a member binds the address in a stall of %s", d)
					}
					old.leave()
					assert.True(t, eventually(7*sec, served), "nobody takes over")
				})
			})
		})
	}
}
