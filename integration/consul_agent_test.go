package integration

// What the owner's Consul agent says of a service while it reloads or restarts, or if it discards the output of checks.

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// followers are the two ways in which an address follows a service. Each starts an instance on a host.
var followers = map[string]func(s *scene, h *lab.Host) *lab.Process{
	"pool": func(s *scene, h *lab.Host) *lab.Process { return s.startPool(h, byDefault) },
	"service check": func(s *scene, h *lab.Host) *lab.Process {
		c := byDefault
		c.vip = requireWeb
		check := fmt.Sprintf("check \"web\" {\n service = \"%s-web\"\n interval = \"500ms\"\n timeout = \"450ms\"\n}\n", s.name)
		return s.startFrom(h, s.configure(h, s.hcl(c)+check))
	},
}

// TestConsulAgentOfAService has one lab for all its cases, because they change and end its Consul agents.
func TestConsulAgentOfAService(t *testing.T) {
	t.Parallel()
	w := ownLab(t, lab.Clients.Cluster())
	for name, start := range followers {
		runTries(t, "reload/"+name, func(t *testing.T) { reloadsMoveNothing(newSceneIn(t, w), start) })
	}
	t.Run("away for longer than the session", func(t *testing.T) { previousOwnerReturns(newSceneIn(t, w)) })
	for name, start := range followers {
		t.Run("discard_check_output/"+name, func(t *testing.T) { deadWithoutOutput(newSceneIn(t, w), start) })
	}
}

// registerWeb registers the service of the scene with a host's agent, with the address's tag and a check.
func (s *scene) registerWeb(h *lab.Host, check api.AgentServiceCheck) {
	s.t.Helper()
	name, agent := s.name+"-web", s.Cluster.Of(h).API.Agent()
	check.CheckID = name
	s.NoError(agent.ServiceRegister(&api.AgentServiceRegistration{Name: name, Tags: []string{addressTag(s.vip)}, Check: &check}))
	s.t.Cleanup(func() { s.NoError(agent.ServiceDeregister(name)) })
}

// followWeb runs a web server and an instance on two hosts, and returns those of the owner.
func (s *scene) followWeb(start func(*scene, *lab.Host) *lab.Process) (owner, web *lab.Process) {
	s.t.Helper()
	for _, h := range s.Servers[:2] {
		server := s.web(h, 200)
		s.registerWeb(h, api.AgentServiceCheck{TCP: netip.AddrPortFrom(h.Loopback, webPort).String(), Interval: "1s"})
		p := start(s, h)
		s.await(s.memberWith(h, s.vip, 100))
		if owner == nil {
			owner, web = p, server
			s.await(s.ownedBy(h))
		}
	}
	s.restartClient()
	return owner, web
}

// reloadsMoveNothing reloads the owner's agent at moments that sweep through the interval of the polls.
func reloadsMoveNothing(s *scene, start func(*scene, *lab.Host) *lab.Process) {
	owner, _ := s.followWeb(start)
	agent := s.Cluster.Of(owner.Host).API.Agent()
	tenure, unfit := s.tenure(owner), len(logged(owner, "a service is not fit"))
	for range numberOf(s.t.T, "INTEGRATION_RELOADS", 5) {
		began := time.Now()
		for time.Since(began) < 100*time.Millisecond {
			s.NoError(agent.Reload())
		}
		reloaded := time.Now()
		s.pass(1100*time.Millisecond - time.Since(began))
		// A service that Consul lacks for half a second counts as gone.
		if limit := began.Add(500 * time.Millisecond); reloaded.After(limit) && len(logged(owner, "a service is not fit")) > unfit {
			s.missed("Consul to reload", began, limit)
		}
	}
	tenure.unbroken()
	s.Len(logged(owner, "a service is not fit"), unfit)
}

// previousOwnerReturns has the only instance of a service, whose check will not run during the test.
func previousOwnerReturns(s *scene) {
	h := s.Servers[2]
	agent := s.Cluster.Of(h)
	s.registerWeb(h, api.AgentServiceCheck{TCP: h.ConsulHTTP(), Interval: "1000h", Status: api.HealthPassing})
	p := s.startPool(h, byDefault)
	s.await(s.ownedBy(h))
	session := s.session()
	s.NoError(agent.Kill())
	s.await(s.sessionGone(session))
	s.NoError(agent.Start())
	s.exits(p, 4, soon)
	began := time.Now()
	s.startPool(h, byDefault)
	s.await(s.ownedBy(h))
	s.t.Log("from the exit to the address:", time.Since(began))
	s.await(s.statusSays(h, "has not run yet"))
}

func deadWithoutOutput(s *scene, start func(*scene, *lab.Host) *lab.Process) {
	h := s.Servers[0]
	var settings map[string]any
	file := filepath.Join(h.Dir, "consul.json")
	s.NoError(json.Unmarshal([]byte(readFile(s.t.T, file)), &settings))
	settings["discard_check_output"] = true
	text, err := json.Marshal(settings)
	s.NoError(err)
	s.NoError(os.WriteFile(file, text, 0o600))
	s.NoError(s.Cluster.Of(h).API.Agent().Reload())

	_, web := s.followWeb(start)
	began := time.Now()
	s.NoError(web.Kill())
	s.await(s.ownedBy(s.Servers[1]))
	s.t.Log("from the service's death to the next owner:", time.Since(began))
}
