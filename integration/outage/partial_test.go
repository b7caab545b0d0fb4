package outage

// on_outage = "failover" while only some hosts lack Consul.

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestFailoverThroughAnUpgradeOfConsul restarts Consul on each of three hosts that are its servers. The owner's is away
// until another member has the lock. It restarts three times, because chance decides whether the owner first learns of
// the lost session or of the new holder.
func TestFailoverThroughAnUpgradeOfConsul(t *testing.T) {
	const away = 8 * time.Second
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{Gateway: true}))
	hosts := s.Ranked(false)
	owner := hosts[0]
	startFailover(s, func(*lab.Host) string {
		return s.HCL(scene.Config{VIP: failoverLine})
	}, hosts...)

	getsTheLock(s, owner, func() {
		for _, h := range append(hosts, owner, owner) {
			s.UseServerBut(h)
			agent, back := s.Cluster.Of(h), time.Now().Add(away)
			s.NoError(agent.Stop(t.Context()))
			if h == owner {
				s.Await(scene.Condition{Expected: "another member to have the lock", Seen: func() error {
					pair, r, err := s.Store.Lock(s.VIP)
					if err == nil && (pair.Session == "" || r.Node == owner.Name) {
						err = fmt.Errorf("the record %s with session %q", pair.Value, pair.Session)
					}
					return err
				}})
			}
			s.Pass(time.Until(back))
			s.NoError(agent.Start())
			s.ConsulReady()
			s.Await(s.Store.MemberOn(h))
		}
	})
}

// TestFailoverFromAnOwnerWithoutServers keeps only the owner from the servers' port, and stops it. Gossip works, so its
// session would last for a minute.
func TestFailoverFromAnOwnerWithoutServers(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	owner := s.Servers[0]
	startFailover(s, func(*lab.Host) string {
		return s.HCL(scene.Config{VIP: failoverLine})
	}, s.Servers...)

	s.UseServerBut(owner)
	s.NoError(owner.Filter(t.Context(), "table inet lab { chain out { type filter hook output priority 0; tcp dport 8300 drop; }; }\n"))
	next := failsOver(s, "the stop", owner, func(h *lab.Host) { s.Stop(s.InstanceOn(h)) })
	s.Await(scene.InState(s.InstanceOn(next), "active"))
}
