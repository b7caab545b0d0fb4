package takeover

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// killsEnv is how often TestKilledUnderLoss kills the owner in each way.
const killsEnv = "INTEGRATION_KILLS"

// TestKilledUnderLoss kills the owner again and again while the switch loses frames. The
// old owner's kernel serves for some seconds more. However many of its answers are lost,
// no other host takes that for its silence: no question ever gets two answers.
func TestKilledUnderLoss(t *testing.T) {
	kills := scene.NumberOf(t, killsEnv, 1)
	for _, percent := range []int{1, 5} {
		for _, n := range []int{1, 100} {
			t.Run(fmt.Sprintf("%d %% lost, %d addresses", percent, n), func(t *testing.T) {
				// The observer must leave some time to the machine.
				every := max(scene.EveryAddress, time.Duration(n)*time.Millisecond/2)
				s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), every, scene.Addrs(13, 1, n)...)
				s.StartAll(scene.Config{})
				lose(s, percent)
				for range kills {
					owner := s.Addresses.Hosts()[s.VIP]
					killed(s, owner)
					s.StartStandby(owner, scene.Config{})
				}
			})
		}
	}
}

// killed kills the instance of a host and waits until the others have its addresses.
func killed(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	s.Settled() // or its record names the owners before it, and their silence decides the proof
	s.NoError(s.InstanceOn(h).Kill())
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOnOthers(h))
}
