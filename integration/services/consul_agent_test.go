package services

// What the owner's Consul agent says of a service while it reloads, restarts or is slow, or if it discards the output of checks.

import (
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestConsulAgentOfAService has one lab for all its cases, because they change and end its Consul agents.
func TestConsulAgentOfAService(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.Clients.Cluster())
	for name, start := range scene.Followers {
		scene.RunTries(t, "reload/"+name, func(t *testing.T) { reloadsMoveNothing(scene.NewIn(t, w), start) })
	}
	t.Run("slow when the service leaves", func(t *testing.T) { slowLeaveCounts(scene.NewIn(t, w)) })
	t.Run("a quick restart", func(t *testing.T) { quickRestartIsNoticed(scene.NewIn(t, w)) })
	t.Run("away for a moment", func(t *testing.T) { refusalsMoveNothing(scene.NewIn(t, w)) })
	t.Run("away for longer than the session", func(t *testing.T) { previousOwnerReturns(scene.NewIn(t, w)) })
	for name, start := range scene.Followers {
		t.Run("discard_check_output/"+name, func(t *testing.T) { deadWithoutOutput(scene.NewIn(t, w), start) })
	}
}

// registerWeb registers the service of the scene with a host's agent, with the address's tag and a check.
func registerWeb(s *scene.Scene, h *lab.Host, check api.AgentServiceCheck) {
	s.T.Helper()
	name, agent := s.Name+"-web", s.Cluster.Of(h).API.Agent()
	check.CheckID = name
	s.NoError(agent.ServiceRegister(&api.AgentServiceRegistration{Name: name, Tags: []string{scene.AddressTag(s.VIP)}, Check: &check}))
	s.T.Cleanup(func() { s.NoError(agent.ServiceDeregister(name)) })
}

// followWeb runs a web server and an instance on two hosts, and returns those of the owner.
func followWeb(s *scene.Scene, start func(*scene.Scene, *lab.Host) *lab.Process) (owner, web *lab.Process) {
	s.T.Helper()
	for _, h := range s.Servers[:2] {
		server := s.Services.Web(h, 200)
		registerWeb(s, h, api.AgentServiceCheck{TCP: netip.AddrPortFrom(h.Loopback, scene.WebPort).String(), Interval: "1s"})
		p := start(s, h)
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
		if owner == nil {
			owner, web = p, server
			s.Await(s.OwnedBy(h))
		}
	}
	s.RestartClient()
	return owner, web
}

// reloadsMoveNothing reloads the owner's agent at moments that sweep through the interval of the polls.
func reloadsMoveNothing(s *scene.Scene, start func(*scene.Scene, *lab.Host) *lab.Process) {
	owner, _ := followWeb(s, start)
	agent := s.Cluster.Of(owner.Host).API.Agent()
	ownership, unfit := s.Ownership(owner), len(scene.Logged(owner, "a service is not fit"))
	for range scene.NumberOf(s.T.T, "INTEGRATION_RELOADS", 5) {
		began := time.Now()
		for time.Since(began) < 100*time.Millisecond {
			s.NoError(agent.Reload())
		}
		reloaded := time.Now()
		s.Pass(1100*time.Millisecond - time.Since(began))
		// A service that Consul lacks for half a second counts as gone.
		if limit := began.Add(500 * time.Millisecond); reloaded.After(limit) && len(scene.Logged(owner, "a service is not fit")) > unfit {
			s.Missed("Consul to reload", began, limit)
		}
	}
	ownership.Unbroken()
	s.Len(scene.Logged(owner, "a service is not fit"), unfit)
}

// refusalsMoveNothing closes the port of the owner's Consul agent for several runs of a service check.
func refusalsMoveNothing(s *scene.Scene) {
	owner, _ := followWeb(s, scene.Followers["service check"])
	ownership, unfit := s.Ownership(owner), len(scene.Logged(owner, "a service is not fit"))
	s.NoError(owner.Host.Filter(s.T.Context(), "table ip away { chain input { type filter hook input priority 0; tcp dport 8500 reject with tcp reset; }; }\n"))
	s.Pass(2*config.DefaultCheckInterval + 300*time.Millisecond)
	s.NoError(owner.Host.Filter(s.T.Context(), "delete table ip away\n"))
	s.Pass(2 * config.DefaultCheckInterval)
	s.Len(scene.Logged(owner, "a service is not fit"), unfit)
	ownership.Unbroken()
}

// quickRestartIsNoticed restarts a Consul agent, which then reports its service as critical for good. The service check has a long
// interval, so that none of its runs is likely to meet the restart. The host is a standby, because an owner would exit if a slow
// restart ended its session.
func quickRestartIsNoticed(s *scene.Scene) {
	const restartGrace = 15 * time.Second
	followWeb(s, scene.Followers["service check"])
	h := s.Servers[2]
	agent := s.Cluster.Of(h)
	registerWeb(s, h, api.AgentServiceCheck{TCP: h.ConsulHTTP(), Interval: "1000h", Status: api.HealthPassing})
	p := s.Services.StartWithCheck(h, "", `interval = "4s"`)
	s.Await(scene.Mentions(p, "a service is fit"))
	began := time.Now()
	s.NoError(agent.Kill())
	s.Comes(scene.Soon, scene.Tells(p, "watching the locks", "connection refused")) // the other cases need the Consul agent back
	s.NoError(agent.Start())
	s.AwaitWithin(restartGrace+scene.Soon, scene.Mentions(p, "a service is not fit"))
	s.Greater(time.Since(began), restartGrace, "time from the restart until the service is unfit")
}

// slowLeaveCounts deregisters the owner's service while its Consul agent cannot reach the servers. The Consul agent then holds back
// its answers about services, and the owner must believe the first one that comes.
func slowLeaveCounts(s *scene.Scene) {
	owner, _ := followWeb(s, func(s *scene.Scene, h *lab.Host) *lab.Process {
		return s.Services.StartWithCheck(h, `check_ttl = "0s"`, "") // on a busy machine, the session's check would expire meanwhile
	})
	agent, web := s.Cluster.Of(owner.Host).API.Agent(), s.Name+"-web"
	s.T.Cleanup(func() { s.NoError(agent.ServiceRegister(&api.AgentServiceRegistration{Name: web})) }) // registerWeb removes it again
	left := make(chan error, 1)
	s.NoError(owner.Host.Filter(s.T.Context(), "table ip slow { chain output { type filter hook output priority 0; tcp dport 8300 drop; }; }\n"))
	go func() { left <- agent.ServiceDeregister(web) }()
	s.Pass(3 * config.DefaultCheckInterval) // so that a run times out
	heldBack := len(left) == 0
	s.NoError(owner.Host.Filter(s.T.Context(), "delete table ip slow\n"))
	s.True(heldBack, "the Consul agent must wait for the servers")
	s.NoError(<-left)
	s.AwaitWithin(scene.Slack, scene.Tells(owner, "a service is not fit", "is not registered"))
	s.Await(s.OwnedBy(s.Servers[1]))
}

// previousOwnerReturns has the only instance of a service, whose check will not run during the test.
func previousOwnerReturns(s *scene.Scene) {
	h := s.Servers[2]
	agent := s.Cluster.Of(h)
	registerWeb(s, h, api.AgentServiceCheck{TCP: h.ConsulHTTP(), Interval: "1000h", Status: api.HealthPassing})
	p := s.Services.StartPool(h, scene.Config{})
	s.Await(s.OwnedBy(h))
	session := s.Store.Session()
	s.NoError(agent.Kill())
	s.Await(s.Store.SessionGone(session))
	s.NoError(agent.Start())
	s.Exits(p, 4, scene.Soon)
	began := time.Now()
	s.Services.StartPool(h, scene.Config{})
	s.Await(s.OwnedBy(h))
	s.T.Log("from the exit to the address:", time.Since(began))
	s.Await(s.CLI.StatusSays(h, "has not run yet"))
}

func deadWithoutOutput(s *scene.Scene, start func(*scene.Scene, *lab.Host) *lab.Process) {
	h := s.Servers[0]
	configureConsul(s, h, "discard_check_output", true)
	s.NoError(s.Cluster.Of(h).API.Agent().Reload())

	_, web := followWeb(s, start)
	began := time.Now()
	s.NoError(web.Kill())
	s.Await(s.OwnedBy(s.Servers[1]))
	s.T.Log("from the service's death to the next owner:", time.Since(began))
}
