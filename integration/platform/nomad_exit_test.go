package platform

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// TestNomadRestartsAnAgentThatExits runs the printed job, and needs neither systemd nor Docker. An owner that loses its
// session or hears a foreign claim exits, the address gets an owner again, and Nomad restarts the task.
func TestNomadRestartsAnAgentThatExits(t *testing.T) {
	t.Parallel()
	s := ownJob(t, lab.ClusterConfig{})
	s.submit("-detach")
	s.each("its session is destroyed", s.sessionDestroyed)
	s.each("another machine claims the address", s.foreignClaim)
}
