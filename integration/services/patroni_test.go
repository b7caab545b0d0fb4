package services

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// patroniEnv, if set, also runs the tests that wait for Patroni's timeouts.
const patroniEnv = "INTEGRATION_PATRONI"

func needsLongPatroni(t *testing.T) {
	t.Helper()
	if os.Getenv(patroniEnv) == "" {
		t.Skipf("takes up to two minutes: set %s=1, as make soak-lab does", patroniEnv)
	}
}

func newLongDatabaseScene(t *testing.T) *databaseScene {
	t.Helper()
	needsLongPatroni(t)
	return newDatabaseScene(t, 3, scene.Example(t, "patroni.hcl"))
}

// switchover makes a replica the primary, as patronictl does.
func (s *databaseScene) switchover(from, to *lab.Host) {
	s.T.Helper()
	s.Retry("a switchover", func() error {
		if s.api(to, "/primary") == nil {
			return nil // the answer to the last request came too late
		}
		return s.api(from, "/switchover", "-d", fmt.Sprintf(`{"leader": %q, "candidate": %q}`, from.Name, to.Name))
	})
}

// TestPatroniSwitchover has the two addresses change places.
func TestPatroniSwitchover(t *testing.T) {
	s := newDatabaseScene(t, 2, scene.Example(t, "patroni.hcl"))
	h1, h2 := s.Servers[0], s.Servers[1]
	s.switchover(h1, h2)
	s.Equal(h1, s.serves(h2))
	s.Running(s.Instances...)
	t.Log("the writer:\n", s.writer)
}

// TestPatroniWriterLeavesReplica slows the check down until the writer has reconnected to the demoted primary.
func TestPatroniWriterLeavesReplica(t *testing.T) {
	needsLongPatroni(t)
	s := newDatabaseScene(t, 2, strings.Replace(scene.Example(t, "patroni.hcl"), `check "primary" {`, "check \"primary\" {\nfall = 100", 1))
	h1, h2 := s.Servers[0], s.Servers[1]
	s.switchover(h1, h2)
	s.AwaitWithin(2*scene.Soon, s.reports(s.writer, "read-only", is(h1)))
	s.Configure(h1, scene.Example(t, "patroni.hcl"))
	s.Signal(s.InstanceOn(h1), syscall.SIGHUP)
	s.serves(h2)
	t.Log("the writer:\n", s.writer)
}

// TestPatroniKilledPrimary kills Patroni and PostgreSQL on a host that lives. No host has the address until there is a
// new primary.
func TestPatroniKilledPrimary(t *testing.T) {
	s := newLongDatabaseScene(t)
	h1 := s.Servers[0]
	s.NoError(s.patroni[h1].Kill())
	s.Await(s.Addresses.NotOn(h1))
	s.failsOver(h1)
	s.Running(s.Instances...)
	t.Log("the writer:\n", s.writer)
}

// TestPatroniDeadHost cuts the primary's power.
func TestPatroniDeadHost(t *testing.T) {
	s := newLongDatabaseScene(t)
	h1 := s.Servers[0]
	s.Faults.Dies(h1)
	s.NoError(s.patroni[h1].Kill())
	s.failsOver(h1)
	t.Log("the writer:\n", s.writer)
}

// TestPatroniLag stops the replication to the readers' replica. That server keeps its connections, so only the reset moves
// the client that waits.
func TestPatroniLag(t *testing.T) {
	s := newLongDatabaseScene(t)
	h1 := s.Servers[0]
	lagging := s.serves(h1)
	disconnects := len(scene.Logged(s.writer, "disconnected")) // its first try to connect may have timed out
	s.NoError(lagging.Filter(t.Context(), "table inet lab { chain in { type filter hook input priority 0; iifname eth0 tcp sport 5432 drop; }; }\n"))
	s.sql(h1, "SELECT pg_logical_emit_message(true, 'lab', repeat('x', 20 << 20))")
	s.AwaitWithin(2*scene.Soon, s.reports(s.reader, "succeeds", isNot(lagging)))
	s.NotEqual(lagging, s.serves(h1))
	s.Len(scene.Logged(s.writer, "disconnected"), disconnects)
}

// TestPatroniOutage kills Consul's servers for longer than any session lasts. No client notices, and the addresses
// follow a switchover afterwards.
func TestPatroniOutage(t *testing.T) {
	s := newLongDatabaseScene(t)
	h1 := s.Servers[0]
	replica := s.serves(h1)
	clients := func() string { return fmt.Sprint(s.writer, s.reader, s.listener) }
	before := clients()
	for _, server := range s.Cluster.Servers {
		s.NoError(server.Kill())
	}
	for _, h := range []*lab.Host{h1, replica} {
		s.AwaitWithin(2*scene.Soon, scene.Logs(s.InstanceOn(h), "keeping the address without its lock, because Consul does not answer", 1))
	}
	s.Pass(15 * time.Second) // twice the lifetime of an address
	s.Await(scene.Outputs(s.patroni[h1], "failsafe mode is enabled"))
	s.startServers()
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h1))
	s.Equal(replica, s.serves(h1))
	s.Equal(before, clients())
	s.Running(s.Instances...)

	s.switchover(h1, replica)
	s.serves(replica)
}

// startServers starts Consul's servers, and lets the hosts use them once the leader has applied its log. Before that, the leader
// can answer that a session does not exist, and Patroni then demotes its primary.
func (s *databaseScene) startServers() {
	s.T.Helper()
	for _, h := range s.Servers {
		s.NoError(h.RefuseRPC(s.T.Context()))
	}
	for _, server := range s.Cluster.Servers {
		s.NoError(server.Start())
	}
	s.Retry("a consistent read", func() error {
		_, _, err := s.ConsulServer.API.Session().List(&api.QueryOptions{RequireConsistent: true})
		return err
	})
	for _, h := range s.Servers {
		s.NoError(h.Heal(s.T.Context()))
	}
	s.ConsulReady()
}
