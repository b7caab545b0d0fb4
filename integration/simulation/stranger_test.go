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

// Behind a source filter, a broadcast probe does not reach the other machine. It answers only the announcement of a host
// that has bound the address. Each host may find that out once, and the address returns when the machine has left.
func TestStrangerBehindASourceFilterInAnOutage(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 2+int(seed))
		s.behind(filtersSources)
		s.perform(func() {
			time.Sleep(20 * sec) // the standbys check the network
			s.consul.StopServers(2 * time.Minute)
			time.Sleep(40 * sec)
			moves, owner := s.watchMoves(), s.owner()
			other := &stranger{net: s.net, mac: mac{2, 0, 0, 0, 0xff, 10}, addr: s.addr, mute: true}
			other.arrive()
			s.locked(func() { s.net.segment.transmit(claim(other.mac, owner.kernel.mac, s.addr)) })
			time.Sleep(30 * sec)
			assert.Less(t, moves(), len(s.hosts))
			assert.Nil(t, s.owner())
			other.leave()
			assert.True(t, eventually(3*sec, func() bool { return s.owner() != nil }), "nobody takes over")
		})
	})
}
