package outage

// on_outage = "keep" and "failover" behind a switch that suppresses ARP.

import (
	"testing"
	"time"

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
	fronts := startBehindFronts(s, scene.Config{VIP: failoverLine}, s.Servers...)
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

// TestSilentKeeperGivesWay lets the record's owner yield to an earlier keeper during an outage. A third host then gets the lock,
// and must find that keeper without a broadcast.
func TestSilentKeeperGivesWay(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	s.NoError(s.DropProbes(t.Context()))
	procs, fronts, heal := startTwoKeepers(s, s.Servers...)
	heal()
	s.Await(s.Addresses.AllOn(procs[0].Host, s.VIP))
	s.Pass(scene.Calm)
	alone := time.Now()
	s.Excused = func(d lab.Double) bool { return d.At.Before(alone) }

	fronts[2].PassOn()
	s.AwaitWithin(leftToKeeper+2*scene.Soon, s.OwnedBy(procs[2].Host))
	s.Await(scene.Tells(procs[0], "released the address", "a member that has the lock is ready"))
}
