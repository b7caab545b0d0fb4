package integration

import (
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// TestConsulSlow has the owner's Consul agent answer each request late, or some of them with an
// error. Nothing moves, and a planned stop still gives the address to the standby.
func TestConsulSlow(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(*lab.Front){
		"each answer after 2 s": func(f *lab.Front) { f.Slow(2 * time.Second) },
		"20 % errors":           func(f *lab.Front) { f.Fail(20) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t)
			h1, h2 := s.Servers[0], s.Servers[1]
			f, c := s.front(h1), s.viaFront()
			c.consul += "\n  check_ttl = \"5s\"" // the default
			// With the shortest TTL, the reads that time out before one gets its 2 s leave no margin.
			c.sessionTTL, c.deadMan = sessionTTL+slack, longDeadMan
			owner := s.startOn(c, h1)[0]
			s.startStandby(h2, config{})
			tenure := s.tenure(owner)
			disturb(f)
			s.pass(c.sessionTTL + slack)
			tenure.unbroken()
			s.stop(owner)
			s.await(s.ownedBy(h2))
			s.seen(h1, h2)
		})
	}
}
