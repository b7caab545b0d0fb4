package platform

import (
	"fmt"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestLockFiltered changes an owner's policy so that its token may read all keys but
// those of its address. Consul's list is then not empty, but lacks the lock. The owner
// does not take it for deleted.
func TestLockFiltered(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Token = scene.ManagementToken
	s := scene.NewAccess(t, scene.OwnLab(t, cluster))
	h1, h2 := s.Servers[0], s.Servers[1]
	whole := scene.HostPolicy(t, h1)
	policy, token := s.Grant(whole)
	procs := s.StartOn(scene.WithToken(token.SecretID), h1)
	_, other := s.Grant(scene.HostPolicy(t, h2))
	procs = append(procs, s.StartStandby(h2, scene.WithToken(other.SecretID)))
	ownership := s.Ownership(procs[0])

	// An owner gives up after a session TTL without a sight of its key. The first write
	// makes it look just before, the second while the key is hidden.
	s.Store.Put(scene.DrainKey("h8"), "")
	change(s, policy, fmt.Sprintf("%s\nkey_prefix \"consul-vip/%s/\" { policy = \"deny\" }\n", whole, s.VIP))
	s.Store.Put(scene.DrainKey("h9"), "")
	s.Pass(scene.Calm)
	ownership.Unbroken()
	change(s, policy, whole)
	s.Pass(scene.HoldTime)
	ownership.Unbroken()
	s.Traffic.Seen(h1)
	s.Running(procs...)
}
