package services

// on_outage = "failover" while the only standby has no Consul agent.

import (
	"slices"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// withOutsider starts a site on two of three servers of a Consul with default timing, and kills the standby's Consul agent.
// The third server is the leader. It returns when the standby has lost its session.
func withOutsider(t *testing.T) (s site, owner, standby *lab.Host) {
	const consulDefault = 5 // raft_multiplier
	s = newSite(scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{Gateway: true, RaftMultiplier: consulDefault})))
	hosts := s.Ranked(false)
	owner, standby = hosts[0], hosts[1]
	s.UseServerBut(standby)
	for _, h := range hosts[:2] {
		s.startAgent(h, s.ConsulVIP, `on_outage = "failover"`)
		s.Await(served(s.Scene, owner))
	}
	for _, h := range hosts[:2] {
		s.Await(s.HTTP.MetricIs(h, "members", 2))
	}
	s.OwnerHeard()
	s.NoError(s.Cluster.Of(standby).Kill())
	s.AwaitWithin(2*scene.Soon, s.HTTP.MetricIs(owner, "members", 1))
	return s, owner, standby
}

// TestServiceDiesBesideAnOutsider kills the owner's service. No member is fit, so the lock cannot move, but the address does.
func TestServiceDiesBesideAnOutsider(t *testing.T) {
	t.Parallel()
	s, owner, standby := withOutsider(t)

	s.NoError(s.webs[owner].Kill())
	began, stop := time.Now(), s.visit()
	s.Await(served(s.Scene, standby))
	events := s.Addresses.Monitor(standby)
	s.Pass(3 * scene.Calm)
	s.noLongGap(began, stop())
	s.Holds(scene.Removed(events, s.VIP, false))

	s.NoError(s.Cluster.Of(standby).Start())
	s.AwaitWithin(2*scene.Soon, scene.InState(s.InstanceOn(standby), "active"))
	s.Await(served(s.Scene, standby))
}

// TestOwnerPausesBesideAnOutsider pauses the owner's machine. Consul then lacks its quorum and elects a leader again, so for
// several seconds the woken owner cannot confirm its lock, and may not announce the address.
func TestOwnerPausesBesideAnOutsider(t *testing.T) {
	t.Parallel()
	scene.Tries(t, ownerPauses)
}

func ownerPauses(t *testing.T) {
	const (
		pause          = 3 * time.Second // Consul's leader is sure to step down
		election       = 12 * time.Second
		oneOwnerWithin = 1500 * time.Millisecond // the woken kernel answers until its agent has yielded
	)
	s, owner, standby := withOutsider(t)

	began, stop := time.Now(), s.visit()
	s.NoError(owner.Stall())
	s.Pass(pause)
	back := time.Now()
	s.Excused = func(d lab.Double) bool { return d.At.After(back) && scene.Ran(back, d.At) < oneOwnerWithin }
	s.NoError(owner.Resume())
	s.Pass(election)
	s.Await(served(s.Scene, s.Owner()))
	pages := stop()
	if !slices.Contains(hostsOf(pages), standby.Name) {
		s.MissedTakeover(began, back)
	}
	s.noLongGap(began, pages)
}
