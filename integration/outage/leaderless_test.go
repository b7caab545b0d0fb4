package outage

import (
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// consulDefault is Consul's default raft_multiplier. With it, a cluster whose leader was
// killed has no leader for 12 s and more.
const consulDefault = 5

// TestPausedWithoutLeader stops the processes of three owners for some moments while Consul
// has no leader, each for another time. Their sessions last for longer than that, and
// nothing moves.
func TestPausedWithoutLeader(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.RaftMultiplier = consulDefault
	w := scene.OwnLab(t, cluster)
	var owners []*pausedOwner
	for _, d := range []time.Duration{500 * time.Millisecond, time.Second, 1500 * time.Millisecond} {
		owners = append(owners, newPausedOwner(scene.NewIn(t, w), d))
	}
	began, leader := time.Now(), owners[0].Faults.KillLeader()
	for range 3 { // the moment of an owner's next refresh is not known
		pauseAll(owners)
	}
	for _, o := range owners {
		o.UseServerBut(leader)
		o.Faults.LeaderBack()
	}
	t.Logf("Consul had no leader for %v", time.Since(began))
	owners[0].Pass(2 * scene.CheckTTL)
	for _, o := range owners {
		t.Logf("%s was stopped for %v each time", o.VIP, o.paused)
		o.ownership.Unbroken()
		o.Traffic.Seen(o.procs[0].Host)
		o.Running(o.procs...)
	}
}

// pausedOwner is a scene whose owner is stopped for a time, again and again.
type pausedOwner struct {
	*scene.Scene
	paused    time.Duration
	procs     []*lab.Process // the first one is the owner
	ownership *scene.Ownership
}

// newPausedOwner starts the instances of a scene.
func newPausedOwner(s *scene.Scene, d time.Duration) *pausedOwner {
	s.T.Helper()
	procs := s.StartAll(scene.Config{})
	return &pausedOwner{s, d, procs, s.Ownership(procs[0])}
}

// pauseAll stops all owners, and lets each go on after its time, the shortest first.
func pauseAll(owners []*pausedOwner) {
	for _, o := range owners {
		o.Faults.Freeze(o.procs[0])
	}
	began := time.Now()
	for _, o := range owners {
		o.Pass(time.Until(began.Add(o.paused)))
		o.Signal(o.procs[0], syscall.SIGCONT)
	}
	owners[0].Pass(500 * time.Millisecond)
}
