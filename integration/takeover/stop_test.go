package takeover

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestStop stops the owner: a standby takes over, and Consul forgets the instance.
func TestStop(t *testing.T) {
	for _, signal := range []os.Signal{syscall.SIGTERM, syscall.SIGINT} {
		t.Run(signal.String(), func(t *testing.T) {
			scene.InFamilies(t, func(_ *testing.T, s *scene.Scene, _ scene.Family) {
				p := s.StartAll(scene.Config{})[0]
				h1 := p.Host
				session := s.Store.Session()

				s.Signal(p, signal)
				s.Exits(p, 0, scene.StopTime+scene.Slack)
				s.Holds(s.Addresses.NotOn(h1))
				next := s.TakenOver(h1)
				s.Traffic.Seen(h1, next)
				s.Traffic.Announced(h1, next)
				s.Await(s.Store.SessionGone(session))
				forgotten(s, h1)
			})
		})
	}
}

// forgotten requires that Consul has neither service nor member of a host's instance.
func forgotten(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	var services map[string]*api.AgentService
	s.Retry("listing the services", func() (err error) {
		services, err = s.Cluster.Of(h).API.Agent().Services()
		return err
	})
	for id, service := range services {
		s.NotEqual(s.Name, service.Service, "service %s is still registered", id)
	}
	s.Nil(s.Store.Get(scene.MemberKey(h)), "it is still a member")
}

// TestStopOneByOne stops one owner after the other until no instance is left.
func TestStopOneByOne(t *testing.T) {
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	owner := procs[0].Host
	s.Stop(procs[0])
	for range procs[1:] {
		owner = s.TakenOver(owner)
		s.Stop(s.InstanceOn(owner))
	}

	pair, r := s.Store.LockOf(s.VIP)
	s.Empty(pair.Session, "session of the lock")
	s.Equal("released", r.State)
	s.NotEmpty(r.Reason)
	s.EqualValues(api.LockFlagValue, pair.Flags)
	s.Await(s.CLI.StatusIs(s.Servers[0], "free"))
	for _, h := range s.Servers {
		s.Nil(s.Store.Get(scene.MemberKey(h)), "%s is still a member", h.Name)
	}
}

// TestStopAtOnce stops all instances at the same time. The owner's successor stops too. No
// address and no lock stays behind, and no question gets two answers.
func TestStopAtOnce(t *testing.T) {
	t.Parallel()
	for _, f := range scene.Families {
		scene.RunTries(t, f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLab(t), f)
			for range 3 { // the order in which they stop differs, and each time they start anew
				stopAtOnce(s, s.StartAll(scene.Config{}))
			}
		})
	}
}

func stopAtOnce(s *scene.Scene, procs []*lab.Process) {
	s.T.Helper()
	began := time.Now()
	for _, p := range procs {
		s.Signal(p, syscall.SIGTERM)
	}
	for _, p := range procs {
		s.Exits(p, 0, scene.StopTime+scene.Slack)
	}
	stopped := time.Now()
	s.Holds(s.Addresses.Unbound())
	s.Await(scene.Expect("no session on the lock", func() error {
		pair, _, err := s.Store.Lock(s.VIP)
		if err == nil && pair.Session != "" {
			err = fmt.Errorf("session %s", pair.Session)
		}
		return err
	}))
	for _, p := range procs {
		if scene.Mentioned(p, "releasing the lock")+scene.Mentioned(p, "could not clean up in Consul") > 0 {
			s.Missed("Consul to take the last requests of "+p.Host.Name, began, stopped)
		}
		forgotten(s, p.Host)
	}
	s.Regexp("^(released|given up) by ", s.CLI.Status(procs[0].Host).Text("note"), "none has crashed")
}

// TestStopWhileConsulIsFrozen stops an owner whose Consul agent does not answer.
func TestStopWhileConsulIsFrozen(t *testing.T) {
	s := scene.New(t)
	h2, h3 := s.Servers[1], s.Servers[2]
	p := s.StartOn(scene.Config{}, h2, h3)[0]
	s.Faults.FreezeConsul(h2)

	s.Signal(p, syscall.SIGTERM)
	s.Await(s.Addresses.NotOn(h2))
	began := time.Now()
	s.Exits(p, 0, scene.StopTime+scene.Slack)
	t.Logf("exited %v after the address was gone", time.Since(began))
	s.TakenOver(h2)
	s.Traffic.Seen(h2, h3)
}
