package services

// Warnings of Consul's checks, and hosts with several instances of a service.

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// configureConsul changes a setting in the file of a host's Consul agent, which has yet to read it.
func configureConsul(s *scene.Scene, h *lab.Host, key string, value any) {
	s.T.Helper()
	var settings map[string]any
	file := filepath.Join(h.Dir, "consul.json")
	s.NoError(json.Unmarshal([]byte(scene.ReadFile(s.T.T, file)), &settings))
	settings[key] = value
	text, err := json.Marshal(settings)
	s.NoError(err)
	s.NoError(os.WriteFile(file, text, 0o600))
}

// register registers an instance of the scene's service with a host's agent, with the address's tag. check may be nil.
func register(s *scene.Scene, h *lab.Host, id string, port int, check *api.AgentServiceCheck) {
	s.T.Helper()
	agent := s.Cluster.Of(h).API.Agent()
	s.NoError(agent.ServiceRegister(&api.AgentServiceRegistration{
		ID: id, Name: s.Name + "-web", Port: port, Tags: []string{scene.AddressTag(s.VIP)}, Check: check,
	}))
	s.T.Cleanup(func() { _ = agent.ServiceDeregister(id) }) // the test may have ended Consul
}

// report sets the status of the check that Services.Register has given to the service "web".
func report(s *scene.Scene, h *lab.Host, status string) {
	s.T.Helper()
	s.NoError(s.Cluster.Of(h).API.Agent().UpdateTTL(s.Name+"-web", "", status))
}

// warns is met when a member with the default priority ranks last, and is fit.
func warns(s *scene.Scene, h *lab.Host) scene.Condition {
	return s.Store.MemberWith(h, s.VIP, 100+lastRank)
}

// staysOn requires that all addresses come to a host, and that their locks then rest for longer than any delay of a transfer,
// given that of preempt.
func staysOn(s *scene.Scene, h *lab.Host, preemptDelay time.Duration) {
	s.T.Helper()
	s.Await(s.Addresses.AllOn(h, s.VIPs...))
	s.Settled()
	before := s.Store.Indexes()
	s.Pass(preemptDelay + 2500*time.Millisecond)
	s.Equal(before, s.Store.Indexes(), "the locks")
	s.Holds(s.Addresses.AllOn(h, s.VIPs...))
}

// TestScriptExitsWithOne has a script whose grep fails if the service is dead. Consul calls that a warning.
func TestScriptExitsWithOne(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.Clients.Cluster())
	setup := scene.NewIn(t, w)
	for _, h := range setup.Servers {
		configureConsul(setup, h, "enable_script_checks", true)
		setup.NoError(setup.Cluster.Of(h).Stop(t.Context()))
		setup.NoError(setup.Cluster.Of(h).Start())
	}
	setup.ConsulReady()
	for name, start := range scene.Followers {
		t.Run(name, func(t *testing.T) { scriptExitsWithOne(newSite(scene.NewIn(t, w)), start) })
	}
}

func scriptExitsWithOne(s site, start func(*scene.Scene, *lab.Host) *lab.Process) {
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.NoError(s.webs[h1].Kill())
	for _, h := range s.Servers {
		script := fmt.Sprintf("curl -s http://%s/ | grep -q .", netip.AddrPortFrom(h.Loopback, scene.WebPort))
		register(s.Scene, h, "web", scene.WebPort, &api.AgentServiceCheck{Args: []string{"sh", "-c", script}, Interval: "1s"})
	}
	p1 := start(s.Scene, h1)
	s.Await(warns(s.Scene, h1))
	s.Await(s.OwnedBy(h1))

	p2 := start(s.Scene, h2)
	s.Await(served(s.Scene, h2))
	s.Await(s.CLI.StatusSays(h2, h1.Name+" has a warning: check ", "is warning"))
	s.Await(scene.Mentions(p1, "a service has a warning"))
	s.Await(scene.Expect("the history to name the warning", func() error {
		if out := s.CLI.Run(h2, "history").Stdout; !strings.Contains(out, " warning  ") || !strings.Contains(out, "is warning") {
			return errors.New(out)
		}
		return nil
	}))

	s.NoError(s.webs[h3].Kill())
	start(s.Scene, h3)
	s.Await(warns(s.Scene, h3))
	ownership := s.Ownership(p2)
	s.NoError(s.webs[h2].Kill())
	s.Await(warns(s.Scene, h2))
	staysOn(s.Scene, h2, 0)
	ownership.Unbroken()
	s.NotRegexp("flapping|not fit", s.CLI.Succeed(h2, "status"))

	s.NoError(p2.Kill())
	s.TakenOver(h2)
}

// TestWarningsOfAGroup has a preferred host whose service has a warning, beside a host of this version or of the last release.
func TestWarningsOfAGroup(t *testing.T) {
	t.Run("this version", func(t *testing.T) { warningsOfAGroup(t, scene.Binary()) })
	t.Run("last release", func(t *testing.T) { warningsOfAGroup(t, scene.ReleasedBinary(t, releases.Last().Commit)) })
}

func warningsOfAGroup(t *testing.T, other string) {
	t.Parallel()
	s := scene.NewOf(t, scene.EveryAddress, scene.IPv4.Next(), scene.IPv4.Next())
	h1, h2 := s.Servers[0], s.Servers[1]
	for i, binary := range []string{s.ConsulVIP, other} {
		h := s.Servers[i]
		check := fmt.Sprintf("check \"web\" {\nservice = %q\n}\n", s.Services.Register(h, "web", api.HealthPassing))
		lines := fmt.Sprintf("%s\npriority = %d\npreempt = true\nwhen_none_fit = \"release\"", scene.RequireWeb, 100+i)
		hcl := s.Head(scene.Config{}) + check + scene.GroupBlock("web", lines, s.VIPs...)
		s.StartAs(h, lab.Command{Args: []string{binary, "agent", "-config=" + s.Configure(h, hcl)}})
		for _, vip := range s.VIPs {
			s.Await(s.Store.MemberWith(h, vip, 100+i))
		}
		s.Await(s.Addresses.AllOn(h1, s.VIPs...))
	}

	report(s, h1, api.HealthWarning)
	staysOn(s, h2, config.DefaultPreemptDelay)
	report(s, h2, api.HealthWarning)
	staysOn(s, h2, config.DefaultPreemptDelay)
	report(s, h2, api.HealthPassing)
	s.Await(s.Store.MemberWith(h2, s.VIP, 101))

	s.Contains(s.CLI.Fail(h1, "release", "web").Stderr, "would return at once")
	s.Contains(s.CLI.Fail(h1, "move", "web", "-to="+h1.Name).Stderr, "has a warning")
	s.CLI.Succeed(h1, "move", "web", "-to="+h1.Name, "-pin")
	staysOn(s, h1, config.DefaultPreemptDelay)
	s.CLI.Succeed(h1, "unpin", "web")
	s.Await(s.Addresses.AllOn(h2, s.VIPs...))

	s.CLI.Succeed(h2, "drain", "-node="+h2.Name)
	staysOn(s, h1, config.DefaultPreemptDelay)
	s.CLI.Succeed(h2, "undrain", "-node="+h2.Name)
	s.Await(s.Addresses.AllOn(h2, s.VIPs...))

	report(s, h1, api.HealthPassing)
	s.Await(s.Addresses.AllOn(h1, s.VIPs...))
}

// TestWarningsWithoutConsul ends Consul's servers. A warning that the keys had before still orders the line. A new one moves nothing
// and takes nothing down until Consul is back.
func TestWarningsWithoutConsul(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	for i, status := range []string{api.HealthPassing, api.HealthWarning, api.HealthPassing} {
		h := s.Servers[i]
		check := fmt.Sprintf("check \"web\" { service = %q }\n", s.Services.Register(h, "web", status))
		lines := fmt.Sprintf("%s\npriority = %d\non_outage = \"failover\"\nwhen_none_fit = \"release\"", scene.RequireWeb, 99+i)
		s.StartFrom(h, s.Configure(h, s.HCL(scene.Config{VIP: lines})+s.HTTP.Listening()+check))
		s.Await(s.Store.MemberOn(h))
		s.Await(s.OwnedBy(h1))
	}
	s.Await(warns(s, h2))
	for _, h := range s.Servers {
		s.Await(s.HTTP.MetricIs(h, "members", 3))
	}
	s.OwnerHeard()

	revive := s.Faults.KillConsul(s.ConsulServers...)
	s.AwaitWithin(2*scene.Soon, scene.InState(s.InstanceOn(h1), "keeping"))
	s.Stop(s.InstanceOn(h1))
	s.Await(s.Addresses.AllOn(h3, s.VIP))

	events := s.Addresses.Monitor(h3)
	report(s, h3, api.HealthWarning)
	report(s, h2, api.HealthPassing)
	s.Pass(3 * scene.Calm)
	s.Holds(scene.Removed(events, s.VIP, false))
	revive()
	s.AwaitWithin(6*scene.Soon, s.OwnedBy(h2))
}

func TestSeveralInstances(t *testing.T) {
	t.Parallel()
	w := ownCatalog(t) // the IDs are the same in each case
	for name, start := range scene.Followers {
		t.Run(name, func(t *testing.T) { severalInstances(scene.NewIn(t, w), start) })
	}
}

func severalInstances(s *scene.Scene, start func(*scene.Scene, *lab.Host) *lab.Process) {
	h1, h2 := s.Servers[0], s.Servers[1]
	ttl := func(status string) *api.AgentServiceCheck { return &api.AgentServiceCheck{TTL: "1h", Status: status} }
	set := func(id, status string) { s.NoError(s.Cluster.Of(h2).API.Agent().UpdateTTL("service:"+id, "", status)) }

	// A dead port, beside an instance without a check and one that passes.
	register(s, h1, "pages", 1, &api.AgentServiceCheck{TCP: "127.0.0.1:1", Interval: "1s"})
	register(s, h1, "figures", 9100, nil)
	register(s, h1, "admin", 9101, ttl(api.HealthPassing))
	start(s, h1)
	s.Await(s.CLI.NoteSays(h1, "is critical"))

	// Two roles on one port.
	register(s, h2, "primary", 5432, ttl(api.HealthPassing))
	register(s, h2, "replica", 5432, ttl(api.HealthCritical))
	owner := start(s, h2)
	ownership, unfit := s.Ownership(owner), len(scene.Logged(owner, "a service is not fit"))
	for _, roles := range [][2]string{{"replica", "primary"}, {"primary", "replica"}} {
		set(roles[0], api.HealthPassing)
		s.Pass(1500 * time.Millisecond)
		set(roles[1], api.HealthCritical)
		s.Pass(1500 * time.Millisecond)
	}

	// A canary of Nomad's that is starting on a dynamic port.
	const block = "-group-web-web-http"
	register(s, h2, "_nomad-task-0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"+block, 20001, ttl(api.HealthPassing))
	s.Pass(1500 * time.Millisecond)
	register(s, h2, "_nomad-task-11111111-2222-3333-4444-555555555555"+block, 20002, ttl(api.HealthCritical))
	s.Pass(2 * time.Second)
	ownership.Unbroken()
	s.Len(scene.Logged(owner, "a service is not fit"), unfit)
}
