package operator

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// survivalIs is met when `status -redundant` gives the scene's address a verdict with a reason, and fails only for "no".
func survivalIs(s *scene.Scene, h *lab.Host, verdict, reason string, args ...string) scene.Condition {
	return scene.Expect(fmt.Sprintf("the survival %q (%s)", verdict, reason), func() error {
		got := s.CLI.Run(h, append([]string{"status", "-redundant", "-json"}, args...)...)
		fails := got.Code == 1 && strings.Contains(got.Stderr, fmt.Sprintf("no failover: %s (%s", s.VIP, reason))
		if !strings.Contains(got.Stdout, fmt.Sprintf(`"verdict": %q`, verdict)) || !strings.Contains(got.Stdout, reason) ||
			(verdict == "no" && !fails) || (verdict != "no" && got.Code != 0) {
			return fmt.Errorf("exit code %d: %s%s", got.Code, got.Stdout, got.Stderr)
		}
		return nil
	})
}

// TestSurvivalNeedsAFitStandby lets the service die on both standbys.
func TestSurvivalNeedsAFitStandby(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{})) // a host has room for one web server
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.Services.Web(h1, 200)
	webs := []*lab.Process{s.Services.Web(h2, 200), s.Services.Web(h3, 200)}
	for _, h := range s.Servers {
		s.StartFrom(h, s.Configure(h, s.HTTP.Listening()+s.HCL(scene.Config{VIP: scene.RequireWeb + "\non_outage = \"failover\""})+scene.CheckWeb))
		s.Await(s.OwnedBy(h1))
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
	}
	s.NoError(webs[0].Kill())
	s.Await(s.CLI.NoteSays(h1, "h2 is not fit"))
	s.Await(survivalIs(s, h1, "yes", ""))
	s.Contains(s.CLI.Succeed(h1, "status", s.VIP.String()), "Next in line: h3.")
	all := s.CLI.Doctor(h1)
	s.CLI.Found(all, "failover", "ok")
	s.CLI.Found(all, "survival", "ok")
	s.Await(pageHas(s, h1, "no problem"))

	s.NoError(webs[1].Kill())
	const why = "h2 is not fit, h3 is not fit"
	s.Await(survivalIs(s, h1, "no", why))
	s.CLI.Succeed(h1, "status")
	s.Contains(s.CLI.Succeed(h1, "status", s.VIP.String()), "It would not survive the death of h1: "+why)
	all = s.CLI.Doctor(h1)
	s.Contains(s.CLI.Found(all, "survival", "warning").Found, why)
	s.False(slices.ContainsFunc(all, func(f scene.Finding) bool { return f.Check == "failover" }), "ok failover in %v", all)
	s.Await(pageHas(s, h1, "<em>problem</em> no standby"))
}

// TestSurvivalWithoutAStandbyOnPurpose has the two cases that are no failure, each beside its look-alike that is one.
func TestSurvivalWithoutAStandbyOnPurpose(t *testing.T) {
	t.Parallel()
	const release = `when_none_fit = "release"`
	t.Run("a replica", func(t *testing.T) {
		s := newPairScene(t)
		h1, h2 := s.Servers[0], s.Servers[1]
		s.Services.Web(h1, 200)
		replica := s.Services.Web(h2, 503)
		for _, h := range []*lab.Host{h1, h2} {
			s.StartFrom(h, s.Configure(h, s.HTTP.Listening()+s.HCL(scene.Config{VIP: scene.RequireWeb + "\n" + release})+scene.CheckWeb))
		}
		s.Await(survivalIs(s, h1, "service", "status 503"))
		s.CLI.Found(s.CLI.Doctor(h1), "survival", "ok")
		s.Await(pageHas(s, h1, "status 503", "no problem"))
		s.NoError(replica.Kill())
		s.Await(survivalIs(s, h1, "no", "h2 cannot take it"))
	})
	t.Run("an exit code", func(t *testing.T) {
		s := checkedScene{scene.NewWithClients(t), scene.Config{VIP: release}}
		h1, h2 := s.Servers[0], s.Servers[1]
		s.fail(h2)
		s.start(h1)
		s.start(h2)
		s.Await(s.OwnedBy(h1))
		s.Await(s.CLI.NoteSays(h1, "h2 cannot take it: check up: exit status 1"))
		s.Await(survivalIs(s.Scene, h1, "no", "h2 cannot take it"))
	})
	t.Run("one instance", func(t *testing.T) {
		s := scene.NewWithClients(t)
		h1, h2 := s.Servers[0], s.Servers[1]
		s.Services.StartPool(h1, scene.Config{})
		s.Services.StartPool(h2, scene.Config{})
		s.Services.Register(h1, "shop", api.HealthPassing, scene.AddressTag(s.VIP))
		s.Await(survivalIs(s, h1, "service", "one instance"))
		s.CLI.Found(s.CLI.Doctor(h1), "survival", "ok")
		s.Services.Register(h2, "shop", api.HealthCritical, scene.AddressTag(s.VIP))
		s.Await(survivalIs(s, h1, "no", "h2 "))
	})
}

// TestSurvivalNeedsTheQuorum has one of three servers off, and then back as a peer that does not vote yet.
func TestSurvivalNeedsTheQuorum(t *testing.T) {
	t.Parallel()
	access := scene.NewAccess(t, scene.OwnLab(t, lab.ClusterConfig{Token: scene.ManagementToken}))
	s := access.Scene
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	policy := scene.Example(t, "status-policy.hcl")
	_, reader := access.Grant(policy)
	_, older := access.Grant(strings.Replace(policy, `operator = "read"`, "", 1))
	_, host := access.Grant(scene.HostPolicy(t, h2))
	permitted, denied, managing := "-token="+reader.SecretID, "-token="+older.SecretID, "-token="+scene.ManagementToken
	// Let the election that a dead leader would cause come before the agents start.
	s.NoError(s.Cluster.Of(h3).Kill())
	s.Faults.LeaderBack()
	for _, h := range []*lab.Host{h1, h2} {
		s.Start(h, scene.WithToken(scene.ManagementToken))
		s.Await(s.OwnedBy(h1))
	}

	const lost = "Consul would lose its quorum"
	s.Await(survivalIs(s, h2, "no", lost, permitted))
	words := s.CLI.Succeed(h2, "status", s.VIP.String(), permitted)
	s.Contains(words, "It would not survive the death of h1: "+lost)
	s.NotContains(words, "Next in line")
	s.Contains(s.CLI.Found(s.CLI.Doctor(h2, managing), "survival", "warning").Found, lost)

	refusals := func() int {
		log, err := os.ReadFile(h2.ConsulLog())
		s.NoError(err)
		return strings.Count(string(log), "/v1/operator/autopilot/health")
	}
	before := refusals()
	s.CLI.Succeed(h2, "status", denied)
	s.Equal(before, refusals(), "refusals in Consul's log after a plain status")
	s.Await(survivalIs(s, h2, "unknown", "the ACL token lacks operator", denied))
	s.Greater(refusals(), before, "refusals in Consul's log after -redundant")
	s.CLI.Found(s.CLI.Doctor(h2, "-token="+host.SecretID), "survival", "skipped")

	// Autopilot promotes only a server that it finds healthy, and with this threshold it finds none.
	raft := s.ConsulServer.API.Operator()
	setThreshold := func(d time.Duration) {
		s.Retry("configuring autopilot", func() error {
			c, err := raft.AutopilotGetConfiguration(nil)
			if err != nil {
				return err
			}
			c.LastContactThreshold = api.NewReadableDuration(d)
			return raft.AutopilotSetConfiguration(c, nil)
		})
	}
	setThreshold(time.Nanosecond)
	s.NoError(raft.RaftRemovePeerByAddress(netip.AddrPortFrom(h3.ConsulAddr, 8300).String(), nil))
	s.NoError(s.Cluster.Of(h3).Start())
	s.Await(scene.Expect("h3 to be a living peer without a vote", func() error {
		health, err := raft.AutopilotServerHealth(nil)
		if err == nil && !slices.ContainsFunc(health.Servers, func(v api.ServerHealth) bool { return v.Name == h3.Name && v.SerfStatus == "alive" && !v.Voter }) {
			err = fmt.Errorf("%+v", health.Servers)
		}
		return err
	}))
	s.Await(survivalIs(s, h2, "no", lost, permitted))
	setThreshold(time.Second)
	s.Await(survivalIs(s, h2, "yes", "", permitted))
}

// TestSurvivalWithFailover has one of three servers off, on a segment without a gateway. Only a named witness lets the standby take
// over without Consul.
func TestSurvivalWithFailover(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{}))
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.NoError(s.Cluster.Of(h3).Kill())
	s.Faults.LeaderBack()
	c := scene.Config{VIP: `on_outage = "failover"`}
	s.Start(h1, c)
	s.Await(s.OwnedBy(h1))
	s.StartStandby(h2, c)
	s.Await(survivalIs(s, h2, "no", "Consul would lose its quorum, and on_outage"))

	for _, h := range []*lab.Host{h1, h2} {
		s.Configure(h, fmt.Sprintf("host_check { witnesses = [%q] }\n", s.Client.Addr)+s.HCL(c))
		s.Signal(s.InstanceOn(h), syscall.SIGHUP)
	}
	s.Await(survivalIs(s, h2, "yes", ""))
	s.Faults.PowerOff(h1)
	s.Await(s.ServesAll(h2))
}
