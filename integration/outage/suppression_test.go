package outage

// on_outage = "failover" behind a switch that suppresses ARP.

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestFailoverBehindASwitchThatDropsProbes lets the owner of both families die during an outage. Only one standby binds.
func TestFailoverBehindASwitchThatDropsProbes(t *testing.T) {
	t.Parallel()
	s := scene.NewDual(t, scene.OwnLab(t, lab.Clients.Cluster()))
	s.NoError(s.DropProbes(t.Context()))
	var fronts []*lab.Front
	for _, h := range s.Servers {
		fronts = append(fronts, s.Faults.Front(h))
	}
	startFailover(s, func(*lab.Host) string {
		return s.Head(s.Faults.ViaFront()) + scene.GroupBlock("web", failoverLine, s.VIPs...)
	}, s.Servers...)
	withoutLeader(fronts...)

	next := failsOver(s, "the death", s.Servers[0], s.Faults.PowerOff)
	standsIn(s, next)
	s.Pass(scene.Calm)
	s.Holds(s.ServesAll(next))
}

// TestFailoverBehindASwitchThatAnswersProbes has a switch that answers for the first owner, whatever becomes of that host.
func TestFailoverBehindASwitchThatAnswersProbes(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	h1, h2 := s.Servers[0], s.Servers[1]
	fronts := startBehindFronts(s, scene.Config{VIP: failoverLine, SessionTTL: scene.DefaultSessionTTL}, s.Servers...)
	s.NoError(s.AnswerProbes(t.Context(), s.VIP, h1.MAC))

	s.CLI.Succeed(h1, "release", "-hold", s.VIP.String())
	s.Await(s.Addresses.Unbound())
	s.Store.Put(scene.PinKey(s.VIP), h2.Name)
	s.Await(s.OwnedBy(h2))
	s.Store.Remove(scene.PinKey(s.VIP))
	s.Pass(scene.Calm) // until all members know

	s.OwnerHeard()
	withoutLeader(fronts...)
	standsIn(s, failsOver(s, "the death", h2, s.Faults.PowerOff))
}
