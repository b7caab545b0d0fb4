package takeover

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestLockLost takes the lock from its owner in every way that Consul knows.
func TestLockLost(t *testing.T) {
	t.Parallel()
	tests := map[string]func(s *scene.Scene){
		"session destroyed": func(s *scene.Scene) { s.Faults.DestroySession() },
		"key deleted": func(s *scene.Scene) {
			s.ConsulCLI(s.Servers[2], "kv", "delete", s.Name+"/"+scene.LockKey(s.VIP))
		},
		"key overwritten": func(s *scene.Scene) {
			s.ConsulCLI(s.Servers[2], "kv", "put", s.Name+"/"+scene.LockKey(s.VIP), "mine")
		},
		"key released by another program": func(s *scene.Scene) {
			session := s.Store.Session()
			s.Retry("releasing the lock", func() error {
				_, _, err := s.ConsulServer.API.KV().Release(&api.KVPair{Key: s.Name + "/" + scene.LockKey(s.VIP), Session: session}, nil)
				return err
			})
		},
	}
	for name, take := range tests {
		scene.RunTries(t, name, func(t *testing.T) {
			s := scene.New(t)
			p := s.StartAllOrRetry(scene.Config{})[0]
			h1 := p.Host
			began := time.Now()
			take(s)
			s.Exits(p, 4, scene.Soon)
			s.Holds(s.Addresses.NotOn(h1))
			t.Logf("the last answer came %v after the lock was taken", s.Pinger.Report().Owned[0].Last.Sub(began))
			s.Traffic.Seen(h1, s.TakenOver(h1))
		})
	}
}

// TestOnLossContend deletes the lock of an owner that is configured to contend again.
func TestOnLossContend(t *testing.T) {
	s := scene.New(t)
	procs := s.StartAll(scene.Config{VIP: `on_loss = "contend"`})
	s.ConsulCLI(procs[0].Host, "kv", "delete", s.Name+"/"+scene.LockKey(s.VIP))
	s.Await(scene.Logs(procs[0], "released the address", 1))
	s.Owner()
	s.Running(procs...)
}

// TestOnLossContendWithoutSession destroys the session of such an owner. Its
// process ends all the same: all of its addresses are lost.
func TestOnLossContendWithoutSession(t *testing.T) {
	s := scene.New(t)
	p := s.StartAll(scene.Config{VIP: `on_loss = "contend"`})[0]
	s.Faults.DestroySession()
	s.Exits(p, 4, scene.Soon)
	s.Traffic.Seen(p.Host, s.TakenOver(p.Host))
}

// TestConsulLock has "consul lock" contend for the same lock. Each waits for the
// other.
func TestConsulLock(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	ours := s.StartOn(scene.Config{}, h1)[0]
	ownership := s.Ownership(ours)

	lock := s.StartConsulLock(h3)
	s.Pass(scene.Calm)
	ownership.Unbroken()

	s.Stop(ours)
	s.Await(lock.Holds())
	standby := s.Start(h2, scene.Config{})
	s.Await(scene.InState(standby, "standby"))
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())
	row := s.CLI.Status(h1)
	s.Equal("foreign", row["state"])
	s.Equal(s.Store.Session(), row["session"])
	s.Equal(h3.Name, row["node"])

	lock.Release()
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h2))
	s.Traffic.Seen(h1, h2)
}

// TestCutOff cuts the owner off from Consul, in both layouts at the same time. It lets go of
// the address at its hold deadline, and no successor has the address before.
func TestCutOff(t *testing.T) {
	t.Run(string(lab.ServersOnHosts), func(t *testing.T) {
		t.Parallel()
		for _, role := range []string{"follower", "leader"} {
			scene.RunTries(t, "with a "+role, func(t *testing.T) {
				s := scene.New(t)
				hosts := s.ByRole(role)
				s.ConsulServer = s.Cluster.Of(hosts[1])
				expiresWhenCutOff(s, hosts)
			})
		}
	})
	t.Run(string(lab.Clients), func(t *testing.T) {
		t.Parallel()
		for _, f := range scene.Families {
			scene.RunTries(t, f.Name, func(t *testing.T) {
				s := scene.NewOfFamily(t, scene.SharedLabOf(t, lab.Clients), f)
				expiresWhenCutOff(s, s.Servers)
			})
		}
	})
}

// expiresWhenCutOff cuts the first host off from Consul while it is the owner.
func expiresWhenCutOff(s *scene.Scene, hosts []*lab.Host) {
	s.T.Helper()
	owner := hosts[0]
	p := s.StartOn(scene.Config{}, hosts...)[0]
	cutOff(s, owner)
	began := time.Now()
	s.Expires(p)
	s.Holds(s.Addresses.NotOn(owner))
	released := scene.Logged(p, "released the address")
	s.Len(released, 1)
	s.T.Logf("unbound %v after the cut, of at most %v", released[0].Time().Sub(began), scene.HoldTime)
	s.Traffic.Seen(owner, s.TakenOver(owner))
}

// cutOff cuts a host off from the Consul servers of the others until the end of
// the test.
func cutOff(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	s.NoError(h.CutOff(s.T.Context()))
	s.T.Cleanup(func() {
		s.NoError(h.Heal(context.Background()))
		s.ConsulReady()
	})
}
