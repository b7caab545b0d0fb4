package platform

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// registration bounds the time until the catalog has a new node. Its agent retries a refused one after 15 to 30 s.
const registration = 30*time.Second + scene.Soon

// TestWhoAHostIs gives the Consul agents of hosts other names and node IDs. It leaves the lab unfit for others.
func TestWhoAHostIs(t *testing.T) {
	l := scene.OwnLab(t, lab.Clients.Cluster())
	t.Run("configured name", func(t *testing.T) { nameConfigured(scene.NewIn(t, l)) })
	t.Run("copied", func(t *testing.T) { hostCopied(scene.NewIn(t, l)) })
	t.Run("renamed", func(t *testing.T) { hostRenamed(scene.NewIn(t, l)) })
	t.Run("reinstalled", func(t *testing.T) { hostReinstalled(scene.NewIn(t, l)) })
}

func nameConfigured(s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	p := s.StartFrom(h1, s.Configure(h1, "node_name = \"web\"\n"+s.HCL(scene.Config{})))
	s.Await(scene.InState(p, "active"))
	s.Await(s.Store.MemberOn(&lab.Host{Name: "web"})) // drain finds the name in the member key
	s.StartStandby(h2, scene.Config{})
	s.Contains(s.CLI.Succeed(h1, "drain"), "web takes no address")
	s.Await(s.OwnedBy(h2))
	s.Contains(s.CLI.Succeed(h1, "undrain"), "web may take addresses again")
}

func hostCopied(s *scene.Scene) {
	owner, twin := s.StartOn(scene.Config{}, s.Servers[:2]...)[0], s.Servers[2]
	ownership := s.Ownership(owner)
	bootAsCopy(s, twin, owner.Host)

	p := s.Start(twin, scene.Config{})
	s.Exits(p, 1, scene.Soon)
	s.Contains(p.String(), fmt.Sprintf("is another machine, at %s", owner.Host.ConsulAddr))
	s.Contains(s.CLI.Fail(twin, "drain").Stderr, "h1 is a member on another machine")
	ownership.Unbroken()
}

// TestCopyWithoutTheCatalog has a token that may read no node, so only the member key shows the original.
func TestCopyWithoutTheCatalog(t *testing.T) {
	cluster := lab.Clients.Cluster()
	cluster.Token = scene.ManagementToken
	s := scene.NewAccess(t, scene.OwnLab(t, cluster))
	_, token := s.Grant(regexp.MustCompile(`(?s)node_prefix "" \{.*?\}`).ReplaceAllString(scene.Example(t, "acl-policy.hcl"), ""))
	owner, twin := s.StartOn(scene.WithToken(token.SecretID), s.Servers[0])[0], s.Servers[2]
	ownership := s.Ownership(owner)
	bootAsCopy(s.Scene, twin, owner.Host)

	p := s.Start(twin, scene.WithToken(token.SecretID))
	s.Await(scene.Mentions(p, "another machine has this node name"))
	s.Pass(scene.Calm)
	ownership.Unbroken()
	s.Empty(rules(p))
}

// bootAsCopy runs a host's Consul agent with another host's node name and a new node ID, until the end of the test.
func bootAsCopy(s *scene.Scene, twin, original *lab.Host) {
	s.T.Helper()
	agent := s.Cluster.Of(twin)
	s.NoError(agent.Kill())
	s.NoError(agent.Wipe())
	s.NoError(agent.Rename(original.Name))
	s.NoError(agent.Start())
	s.T.Cleanup(func() { s.NoError(agent.Kill()) })
	// An agent listens before it has joined. Until then it cannot resolve a token, and denies it everything.
	s.Retry("asking the servers through the copy", func() error {
		_, err := agent.API.Status().Leader()
		return err
	})
}

// The Consul agent of h2, a drained standby, restarts as h2b.
func hostRenamed(s *scene.Scene) {
	procs := s.StartOn(scene.Config{}, s.Servers[:2]...)
	h1, h2 := procs[0].Host, procs[1].Host
	s.CLI.Succeed(h2, "drain")
	agent := s.Cluster.Of(h2)
	s.NoError(agent.API.Agent().Leave()) // until then Consul refuses another name for its node ID
	s.NoError(agent.Kill())
	s.NoError(agent.Rename("h2b"))
	s.NoError(agent.Start())

	s.AwaitWithin(registration, s.Store.MemberOn(&lab.Host{Name: "h2b"}))
	s.Nil(s.Store.Get(scene.DrainKey("h2")))
	s.Contains(s.CLI.Succeed(h2, "undrain"), "h2b may take addresses again")
	s.CLI.Succeed(h1, "release", s.VIP.String())
	s.Await(s.Addresses.AllOn(h2, s.VIP))
	s.Await(s.Store.MemberOn(h1))
	s.Contains(s.CLI.Succeed(h2, "drain"), "h2b takes no address")
	s.Await(s.OwnedBy(h1))
	s.Running(procs...)
}

// The owner loses its processes and its data, and returns with another node ID.
func hostReinstalled(s *scene.Scene) {
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	agent := s.Cluster.Of(p.Host)
	s.NoError(agent.Kill())
	s.NoError(p.Kill())
	s.NoError(agent.Wipe())
	s.Await(nodeFailed(s, p.Host))
	s.NoError(agent.Start())

	s.AwaitWithin(registration, scene.InState(s.Start(p.Host, scene.Config{}), "active"))
}

// TestNewNodeID restarts the owner's Consul agent with an empty data_dir, before the servers miss it.
func TestNewNodeID(t *testing.T) {
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
		h1, h2 := s.Servers[0], s.Servers[1]
		// With a saved state, an owner in this mode restarts without Consul's consent.
		c := scene.Config{VIP: scene.KeepLine, Env: []string{scene.Restartable, "STATE_DIRECTORY=" + t.TempDir()}}
		owner, consul := s.StartOn(c, h1)[0], s.Cluster.Of(h1)
		s.StartStandby(h2, scene.Config{VIP: scene.KeepLine})
		first, killed := s.Store.Session(), time.Now()
		s.NoError(consul.Kill())
		s.NoError(consul.Wipe())
		startAndRegisterFirst(s, consul)
		s.Retry("asking the servers", func() error {
			_, err := consul.API.Status().Leader()
			return err
		})
		const unnoticed = 4 * time.Second // by Serf
		if took := time.Since(killed); took > unnoticed {
			s.Pass(scene.Calm)
			if s.Store.SessionGone(first).Seen() == nil {
				s.StartedLate(took, unnoticed)
			}
		}
		s.Await(scene.Mentions(owner, "the Consul agent has a new node ID"))
		before, after, _ := strings.Cut(s.CLI.Found(s.CLI.Doctor(h1), "consul-id", "problem").Fix, " && systemctl restart consul && sleep 10 && ")

		s.Signal(owner, syscall.SIGINT)
		s.Exits(owner, 0, scene.Soon)
		s.Contains(owner.String(), "another node ID or address")
		s.Await(s.OwnedBy(h2))
		s.Traffic.NoLongGap()

		next := s.StartStandby(h1, c)
		stale := s.Store.Get(scene.MemberKey(h1)).Session
		s.Shell(h1, strings.Replace(before, "consul leave", s.Consul+" leave", 1))
		s.Await(s.Store.SessionGone(stale))
		s.NoError(consul.Kill())
		s.NoError(consul.Start())
		s.AwaitWithin(registration, s.Store.MemberOn(h1))
		s.Shell(h1, after)
		s.Empty(scene.WithStatus(s.CLI.Doctor(h1), "problem"))
		session := s.Store.Get(scene.MemberKey(h1)).Session
		s.NoError(next.Kill())
		s.Await(s.Store.SessionGone(session)) // by its check
	})
}

// startAndRegisterFirst keeps a wiped Consul agent from syncing with the servers until consul-vip has registered its service again.
// If the sync comes first, Consul 1.14 refuses that service, and no new process on the host becomes a member before the cure.
func startAndRegisterFirst(s *scene.Scene, consul *lab.ConsulAgent) {
	s.T.Helper()
	s.NoError(consul.Host.RefuseRPC(s.T.Context()))
	s.NoError(consul.Start())
	s.Await(scene.Expect("the service to be registered again", func() error {
		_, _, err := consul.API.Agent().Service(s.Name+"-"+consul.Host.Name, nil)
		return err
	}))
	s.NoError(consul.Host.Heal(s.T.Context()))
}

// nodeFailed is met when Consul has noticed that the agent of a host is gone. Until then it refuses another node
// ID for its name.
func nodeFailed(s *scene.Scene, h *lab.Host) scene.Condition {
	return scene.Expect("Consul to take "+h.Name+" for failed", func() error {
		checks, _, err := s.ConsulServer.API.Health().Node(h.Name, nil)
		for _, c := range checks {
			if c.CheckID == "serfHealth" && c.Status == "passing" {
				return fmt.Errorf("its check %s", c.Status)
			}
		}
		return err
	})
}
