package limits

import (
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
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
			s := scene.New(t)
			h1, h2 := s.Servers[0], s.Servers[1]
			f := s.Faults.Front(h1)
			owner := s.StartOn(s.Faults.ViaFront(), h1)[0]
			s.StartStandby(h2, scene.Config{})
			ownership := s.Ownership(owner)
			disturb(f)
			s.Pass(scene.SessionTTL + scene.Slack)
			ownership.Unbroken()
			s.Stop(owner)
			s.Await(s.OwnedBy(h2))
			s.Traffic.Seen(h1, h2)
		})
	}
}
