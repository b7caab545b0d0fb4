package takeover

import (
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestGroupMovesWhileConsulIsLate has Consul answer so late that "failover" takes it for silent. The addresses arrive at the new
// owner one by one, and none may turn back.
func TestGroupMovesWhileConsulIsLate(t *testing.T) {
	t.Parallel()
	s := newGroupScene(t, 3)
	for _, h := range s.Servers {
		s.Faults.Front(h).Slow(60 * time.Millisecond)
		s.StartFrom(h, s.Configure(h, s.Head(s.Faults.ViaFront())+scene.GroupBlock("web", `on_outage = "failover"`, s.VIPs...)))
		s.Await(s.Store.MemberOn(h))
	}
	h := together(s, nil, s.VIPs...)
	for range 18 {
		s.Pass(scene.Calm)
		h = groupMoves(s, "a move", h, func() { s.CLI.Succeed(h, "move", "web") })
	}
}
