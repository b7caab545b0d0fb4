package operator

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestDoctorFindsUselessHosts has hosts that look healthy, but would not serve the address.
func TestDoctorFindsUselessHosts(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.ClusterConfig{})
	t.Run("the agent's word", func(t *testing.T) { testDoctorAsksTheAgent(scene.NewIn(t, w)) })
	t.Run("a service on one address", func(t *testing.T) { testDoctorTriesTheService(scene.NewIn(t, w)) })
	t.Run("a filtered link-local address", func(t *testing.T) { testDoctorLinkLocal(scene.NewOfFamily(t, w, scene.IPv6)) })
	t.Run("too many connections", func(t *testing.T) { testDoctorConnections(scene.NewIn(t, w)) })
}

func testDoctorAsksTheAgent(s *scene.Scene) {
	h := s.Servers[0]
	file := s.Configure(h, fmt.Sprintf("socket = %q\n", s.CLI.SocketOf(h))+s.HCL(scene.Config{}))
	s.CLI.Found(s.CLI.Doctor(h), "agent", "ok")
	p := s.StartFrom(h, file, "CONSUL_HTTP_ADDR=127.0.0.1:1")
	s.Await(scene.Mentions(p, "answering status -local"))
	all := s.CLI.Doctor(h)
	s.CLI.Found(all, "consul", "ok")
	s.Regexp("cannot use Consul: .*connection refused", s.CLI.Found(all, "agent", "problem").Found)
	s.Faults.Freeze(p)
	s.Contains(s.CLI.Found(s.CLI.Doctor(h), "agent", "problem").Found, "hangs")
	s.Signal(p, syscall.SIGCONT)
}

func testDoctorTriesTheService(s *scene.Scene) {
	h := s.Servers[0]
	s.NoError(s.Cluster.Of(h).API.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: s.Name + "-web", Port: scene.WebPort}))
	addCheck := func(name, service string) {
		passing := api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing}
		s.NoError(s.Cluster.Of(h).API.Agent().CheckRegister(&api.AgentCheckRegistration{Name: name, ServiceID: service, AgentServiceCheck: passing}))
	}
	addCheck("of the node", "")
	scene.Followers["service check"](s, h)
	s.Await(s.OwnedBy(h))
	all := s.CLI.Doctor(h)
	s.CLI.Found(all, "listeners", "ok") // it may use UDP
	s.Contains(s.CLI.Found(all, "service-health", "warning").Found, s.Name+"-web has no check")
	addCheck("of the service", s.Name+"-web")
	s.NotContains(fmt.Sprint(s.CLI.Doctor(h)), "service-health")
	for addr, status := range map[netip.Addr]string{h.Addr: "warning", netip.IPv4Unspecified(): "ok"} {
		var l net.Listener
		s.Retry("listening", func() (err error) {
			l, err = h.Listen("tcp", netip.AddrPortFrom(addr, scene.WebPort).String())
			return err
		})
		s.CLI.Found(s.CLI.Doctor(h), "listeners", status)
		s.NoError(l.Close())
	}
}

func testDoctorLinkLocal(s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	c := scene.Config{VIP: `on_outage = "failover"`}
	s.StartOn(c, h1)
	s.Configure(h2, s.HCL(c))
	s.Faults.Withhold(h1, fmt.Sprintf("ether saddr %s ip6 saddr fe80::/10 drop", h2.MAC))
	all := s.CLI.Doctor(h2)
	s.Contains(s.CLI.Found(all, "icmp", "warning").Fix, "link-local")
	s.Contains(s.CLI.Found(all, "failover", "warning").Found, "no witness")
}

func testDoctorConnections(s *scene.Scene) {
	const limit = 200
	h := s.Servers[2] // it has had no agent, whose blocking queries would still count
	s.Configure(h, s.HCL(scene.Config{}))
	occupy := func(n int) {
		for range n {
			conn, err := h.Dial(s.T.Context(), "tcp", "127.0.0.1:8500")
			s.NoError(err)
			s.T.Cleanup(func() { _ = conn.Close() })
		}
	}
	gotThrough := func(f scene.Finding) bool { return f.Check == "consul" && f.Status == "ok" }
	occupy(limit)
	for range 20 { // the answer races with the request
		all := s.CLI.Doctor(h)
		if slices.ContainsFunc(all, gotThrough) { // the lab has closed a connection of its own, which counted too
			occupy(limit)
			all = s.CLI.Doctor(h)
		}
		s.Contains(s.CLI.Found(all, "consul", "problem").Fix, "http_max_conns_per_client")
		s.NotContains(fmt.Sprint(all), "request_limits")
	}
}
