package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// registration bounds the time until the catalog has a new node. Its agent retries a refused one after 15 to 30 s.
const registration = 30*time.Second + soon

// TestWhoAHostIs gives the Consul agents of hosts other names and node IDs. It leaves the lab unfit for others.
func TestWhoAHostIs(t *testing.T) {
	l := ownLab(t, lab.Clients.Cluster())
	t.Run("configured name", func(t *testing.T) { nameConfigured(newSceneIn(t, l)) })
	t.Run("copied", func(t *testing.T) { hostCopied(newSceneIn(t, l)) })
	t.Run("renamed", func(t *testing.T) { hostRenamed(newSceneIn(t, l)) })
	t.Run("reinstalled", func(t *testing.T) { hostReinstalled(newSceneIn(t, l)) })
}

func nameConfigured(s *scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	p := s.startFrom(h1, s.configure(h1, "node_name = \"web\"\n"+s.hcl(config{})))
	s.await(inState(p, "active"))
	s.await(s.memberOn(&lab.Host{Name: "web"})) // drain finds the name in the member key
	s.startStandby(h2, config{})
	s.Contains(s.succeed(h1, "drain"), "web takes no address")
	s.await(s.ownedBy(h2))
	s.Contains(s.succeed(h1, "undrain"), "web may take addresses again")
}

func hostCopied(s *scene) {
	owner, twin := s.startOn(config{}, s.Servers[:2]...)[0], s.Servers[2]
	tenure := s.tenure(owner)
	s.bootAsCopy(twin, owner.Host)

	p := s.start(twin, config{})
	s.exits(p, 1, soon)
	s.Contains(p.String(), fmt.Sprintf("is another machine, at %s", owner.Host.ConsulAddr))
	s.Contains(s.fail(twin, "drain").stderr, "h1 is a member on another machine")
	tenure.unbroken()
}

// TestCopyWithShippedPolicy has a token that may not read the catalog, so only the member key shows the original.
func TestCopyWithShippedPolicy(t *testing.T) {
	cluster := lab.Clients.Cluster()
	cluster.Token = managementToken
	s := newAccessScene(t, ownLab(t, cluster))
	_, token := s.grant(example(t, "acl-policy.hcl"))
	owner, twin := s.startOn(withToken(token.SecretID), s.Servers[0])[0], s.Servers[2]
	tenure := s.tenure(owner)
	s.bootAsCopy(twin, owner.Host)

	p := s.start(twin, withToken(token.SecretID))
	s.await(mentions(p, "another machine has this node name"))
	s.pass(calm)
	tenure.unbroken()
	s.Empty(rules(p))
}

// bootAsCopy runs a host's Consul agent with another host's node name and a new node ID, until the end of the test.
func (s *scene) bootAsCopy(twin, original *lab.Host) {
	s.t.Helper()
	agent := s.Cluster.Of(twin)
	s.NoError(agent.Kill())
	s.NoError(agent.Wipe())
	s.NoError(agent.Rename(original.Name))
	s.NoError(agent.Start())
	s.t.Cleanup(func() { s.NoError(agent.Kill()) })
	// An agent listens before it has joined. Until then it cannot resolve a token, and denies it everything.
	s.retry("asking the servers through the copy", func() error {
		_, err := agent.API.Status().Leader()
		return err
	})
}

// The Consul agent of h2, a drained standby, restarts as h2b.
func hostRenamed(s *scene) {
	procs := s.startOn(config{}, s.Servers[:2]...)
	h1, h2 := procs[0].Host, procs[1].Host
	s.succeed(h2, "drain")
	agent := s.Cluster.Of(h2)
	s.NoError(agent.API.Agent().Leave()) // until then Consul refuses another name for its node ID
	s.NoError(agent.Kill())
	s.NoError(agent.Rename("h2b"))
	s.NoError(agent.Start())

	s.awaitWithin(registration, s.memberOn(&lab.Host{Name: "h2b"}))
	s.Nil(s.get(drainKey("h2")))
	s.Contains(s.succeed(h2, "undrain"), "h2b may take addresses again")
	s.succeed(h1, "release", s.vip.String())
	s.await(s.allOn(h2, s.vip))
	s.await(s.memberOn(h1))
	s.Contains(s.succeed(h2, "drain"), "h2b takes no address")
	s.await(s.ownedBy(h1))
	s.running(procs...)
}

// The owner loses its processes and its data, and returns with another node ID.
func hostReinstalled(s *scene) {
	p := s.startOn(config{}, s.Servers[0])[0]
	agent := s.Cluster.Of(p.Host)
	s.NoError(agent.Kill())
	s.NoError(p.Kill())
	s.NoError(agent.Wipe())
	s.await(s.nodeFailed(p.Host))
	s.NoError(agent.Start())

	s.awaitWithin(registration, inState(s.start(p.Host, config{}), "active"))
}

// nodeFailed is met when Consul has noticed that the agent of a host is gone. Until then it refuses another node
// ID for its name.
func (s *scene) nodeFailed(h *lab.Host) condition {
	return condition{"Consul to take " + h.Name + " for failed", func() error {
		checks, _, err := s.server.API.Health().Node(h.Name, nil)
		for _, c := range checks {
			if c.CheckID == "serfHealth" && c.Status == "passing" {
				return fmt.Errorf("its check %s", c.Status)
			}
		}
		return err
	}}
}
