package takeover

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestConsulAgentOfTheOwner gives a standby the address of the owner's Consul agent.
func TestConsulAgentOfTheOwner(t *testing.T) {
	t.Parallel()
	s := scene.NewWithClients(t)
	owner, standby := s.StartOn(scene.Config{}, s.Servers[0])[0], s.Servers[1]
	session := s.Store.Session()
	c := scene.Config{Consul: fmt.Sprintf("address = %q", exposeConsul(s, owner.Host, owner.Host.Addr))}

	nameless := s.Start(standby, c)
	s.Await(scene.Outputs(nameless, "use this host's Consul agent, or set node_name"))
	s.Stop(nameless)

	named := fmt.Sprintf("node_name = %q\n", standby.Name) + s.HCL(c)
	killed := s.StartWith(named, standby)[0]
	s.Await(s.Store.MemberOn(standby))
	s.NoError(killed.Kill())
	next := s.StartWith(named, standby)[0]
	s.Await(scene.Mentions(next, "destroying the session of a previous process"))
	s.Await(scene.Mentions(next, "session created"))
	s.Equal(session, s.Store.Session())
	s.Stop(owner)
	s.Await(s.OwnedBy(standby))
	s.Stop(next)
}

// TestConsulAgentOnAnotherAddress reaches a host's own Consul agent at a secondary address, and then at a virtual IP.
func TestConsulAgentOnAnotherAddress(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	h, secondary := s.Servers[0], netip.PrefixFrom(scene.IPv4.Next(), lab.Subnet.Bits())
	s.NoError(h.AddAddress("eth0", secondary))
	c := scene.Config{Consul: fmt.Sprintf("address = %q", exposeConsul(s, h, secondary.Addr()))}
	owner := s.StartOn(scene.Config{}, s.Servers[1])[0]
	killed := s.StartStandby(h, c)
	s.CLI.Found(s.CLI.Doctor(h), "consul-local", "ok")
	s.NoError(killed.Kill())
	next := s.Start(h, c)
	s.Await(scene.Mentions(next, "session created"))
	s.NotContains(killed.String()+next.String(), "on another host")

	s.Stop(owner)
	s.Await(s.OwnedBy(h))
	atVIP := exposeConsul(s, h, s.VIP)
	s.Contains(s.CLI.Found(s.CLI.Doctor(h, "-http-addr="+atVIP), "consul-local", "problem").Found, atVIP)
	other := s.Launch(h, "other", lab.Command{Args: []string{s.ConsulVIP, "agent", "-http-addr=" + atVIP}, Env: []string{
		"CONSUL_VIP_VIPS=" + scene.IPv4.Next().String(), "CONSUL_VIP_CONSUL_PREFIX=other", "CONSUL_VIP_CONSUL_SERVICE=other", "CONSUL_VIP_SOCKET=" + h.Dir + "/other.sock",
	}})
	s.Await(scene.Outputs(other, "the Consul agent is on another host"))
	s.Stop(other)
	s.Stop(next)
}

// exposeConsul makes a host's Consul agent answer at one of the host's addresses, and returns that address with the port.
func exposeConsul(s *scene.Scene, h *lab.Host, at netip.Addr) string {
	s.T.Helper()
	listener, err := h.Listen("tcp", netip.AddrPortFrom(at, 0).String())
	s.NoError(err)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: h.ConsulHTTP()})
	proxy.Transport = &http.Transport{DialContext: h.Dial}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	server := &http.Server{Handler: proxy}
	go func() { _ = server.Serve(listener) }() // until Close
	s.T.Cleanup(func() { s.NoError(server.Close()) })
	return listener.Addr().String()
}
