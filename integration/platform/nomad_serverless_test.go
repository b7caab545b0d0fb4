package platform

// Nomad's clients start while no server answers.

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// serverless is longer than a client that has just started waits for a server before its request fails.
const serverless = 15 * time.Second

// TestClientRestartsWithoutServer restarts Nomad's clients while they cannot reach their server. The agents
// must not notice.
func TestClientRestartsWithoutServer(t *testing.T) {
	t.Parallel()
	s := runsOwnJob(t)
	server, clients := s.Servers[0], s.Servers[1:]
	owner := s.ready()
	events, before := s.Addresses.Monitor(owner), s.allocationIDs()

	s.NoError(server.Filter(t.Context(), refuseNomadClients))
	for _, h := range clients {
		s.NoError(s.nomad.Restart(h))
	}
	s.AwaitWithin(2*scene.Soon, s.nomadStarted(2, clients...))
	s.Pass(serverless)
	s.NoError(server.Filter(t.Context(), "delete table inet nomad\n"))

	s.survived(before)
	for _, h := range s.Servers {
		s.Zero(s.allocation(h).TaskStates[job].Restarts, "restarts on %s", h.Name)
	}
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Traffic.NoLongGap()
}

// TestClientBootsBeforeServer ends Nomad and its tasks on all hosts, and starts the server last. The clients
// must serve the address without it.
func TestClientBootsBeforeServer(t *testing.T) {
	t.Parallel()
	s := runsOwnJob(t)
	server, clients := s.Servers[0], s.Servers[1:]
	s.ready()
	before := s.allocationIDs()

	for _, h := range s.Servers {
		s.NoError(s.nomad.Kill(h))
	}
	s.AwaitWithin(2*scene.Soon, s.Addresses.Unbound())
	for _, h := range clients {
		_, err := s.nomad.Boot(h)
		s.NoError(err)
	}
	s.AwaitWithin(2*scene.Soon, s.nomadStarted(1, clients...))
	s.Pass(serverless)
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOnOthers(server))

	_, err := s.nomad.Boot(server)
	s.NoError(err)
	s.survived(before)
}

// nomadStarted is met when Nomad has started that many times on each of the hosts.
func (s *jobScene) nomadStarted(times int, hosts ...*lab.Host) scene.Condition {
	return scene.Expect("Nomad to start", func() error {
		for _, h := range hosts {
			if n := s.nomad.Starts(h); n < times {
				return fmt.Errorf("%d starts on %s", n, h.Name)
			}
		}
		return nil
	})
}

// survived waits until the server hears every client's check pass, and requires that these allocations run.
func (s *jobScene) survived(allocations []string) {
	s.T.Helper()
	for _, h := range s.Servers {
		s.AwaitWithin(4*scene.Soon, s.checkReports(h, "success 200"))
	}
	s.AwaitWithin(4*scene.Soon, s.complete())
	s.Equal(allocations, s.allocationIDs(), "the allocations that run")
}
