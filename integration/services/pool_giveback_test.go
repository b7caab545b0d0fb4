package services

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// givenBack is met when status succeeds, and lists the address only as one that a service has given back.
func givenBack(s *scene.Scene, h *lab.Host, vip fmt.Stringer) scene.Condition {
	return scene.Expect("status to list "+vip.String()+" only as given back", func() error {
		r := s.CLI.Run(h, "status")
		if table, rest, _ := strings.Cut(r.Stdout, "\nDOWN "); r.Code != 0 || strings.Contains(table, vip.String()) || !strings.Contains(rest, vip.String()) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// TestTwoInstancesLeaveTogether has the second instance leave while the lock is on its way there. Then the service returns under
// another name.
func TestTwoInstancesLeaveTogether(t *testing.T) {
	for _, mode := range []string{"release", "failover"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := scene.NewIn(t, ownCatalog(t))
			h1, h2, tag := s.Servers[0], s.Servers[1], scene.AddressTag(s.VIP)
			start := func(h *lab.Host, c scene.Config) *lab.Process {
				pool := fmt.Sprintf("pool \"lab\" {\n addresses = [%q]\n services = [\"%s-*\"]\n on_outage = %q\n}\n", s.VIP, s.Name, mode)
				return s.StartFrom(h, s.Configure(h, s.Head(c)+pool), c.Env...)
			}
			front := s.Faults.Front(h2)
			p1, p2 := start(h1, scene.Config{}), start(h2, s.Faults.ViaFront())
			shop := s.Services.Register(h1, "shop", api.HealthPassing, tag)
			s.Await(s.OwnedBy(h1))
			front.DelayWatches(2 * time.Second)
			s.Services.Register(h2, "shop", api.HealthPassing, tag)
			s.Await(s.Store.MemberWith(h2, s.VIP, 100))

			s.Faults.Freeze(p2) // so that h1 is the first to notice
			s.NoError(s.Cluster.Of(h1).API.Agent().ServiceDeregister(shop))
			s.NoError(s.Cluster.Of(h2).API.Agent().ServiceDeregister(shop))
			s.Await(scene.Logs(p1, "lock transferred", 1))
			s.Signal(p2, syscall.SIGCONT)
			s.Await(scene.Logs(p2, "no longer contending for a service", 1))
			front.PassOn()
			s.Await(s.Addresses.Unbound())
			s.Await(givenBack(s, h1, s.VIP))
			t.Logf("the record: %s", s.Store.Get(scene.LockKey(s.VIP)).Value)

			began := time.Now()
			store := s.Services.Register(h1, "store", api.HealthPassing, tag)
			s.Await(s.OwnedBy(h1))
			t.Log("from the new name to an owner:", time.Since(began))
			s.Equal(store, s.CLI.Status(h1).Text("service"))
			s.Empty(scene.Logged(p1, "ignoring a tag"), "the address was reserved")
		})
	}
}

// TestOnlyAgentOfAServiceStops has status tell an agent that has left from a service that has.
func TestOnlyAgentOfAServiceStops(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, ownCatalog(t))
	h1, h2, tag := s.Servers[0], s.Servers[1], scene.AddressTag(s.VIP)
	consul := s.Cluster.Of(h1).API.Agent()
	p := s.Services.StartPool(h1, scene.Config{})
	s.Services.StartPool(h2, scene.Config{})
	shop := s.Services.Register(h1, "shop", api.HealthPassing, tag)
	s.Await(s.OwnedBy(h1))
	down := func() {
		t.Helper()
		r := s.CLI.Fail(h2, "status")
		t.Log(r.Stdout)
		s.Contains(r.Stderr, "no owner: "+s.VIP.String())
	}

	s.Stop(p)
	down()
	rival := s.Services.Register(h2, "rival", api.HealthPassing, tag)
	s.Await(s.CLI.StatusSays(h2, "belongs to the service "+shop))
	s.NoError(s.Cluster.Of(h2).API.Agent().ServiceDeregister(rival))

	// The agent returns, and finds that the service has left meanwhile.
	s.NoError(consul.ServiceDeregister(shop))
	p = s.Services.StartPool(h1, scene.Config{})
	s.Await(givenBack(s, h2, s.VIP))

	// The agent releases the address for a failed check, and stops.
	s.Services.Register(h1, "shop", api.HealthPassing, tag)
	s.Await(s.OwnedBy(h1))
	s.NoError(consul.UpdateTTL(shop, "", api.HealthCritical))
	s.Await(s.CLI.StatusIs(h2, "free"))
	s.Stop(p)
	down()

	// The failed service leaves before the agent does.
	p = s.Services.StartPool(h1, scene.Config{})
	s.Await(s.CLI.StatusSays(h2, "h1 cannot take it"))
	s.NoError(consul.ServiceDeregister(shop))
	s.Await(s.CLI.StatusSays(h2, "its service has left"))
	s.Stop(p)
	s.Holds(givenBack(s, h2, s.VIP))
}
