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
	c := unhurried("")
	owner, standby := s.StartOn(c, s.Servers[0])[0], s.Servers[1]
	session := s.Store.Session()
	c.Consul += fmt.Sprintf("\naddress = %q", exposeConsul(s, owner.Host))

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

// exposeConsul lets other hosts reach a host's Consul agent, and returns its address.
func exposeConsul(s *scene.Scene, h *lab.Host) string {
	s.T.Helper()
	listener, err := h.Listen("tcp", netip.AddrPortFrom(h.Addr, 0).String())
	s.NoError(err)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: h.ConsulHTTP()})
	proxy.Transport = &http.Transport{DialContext: h.Dial}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	server := &http.Server{Handler: proxy}
	go func() { _ = server.Serve(listener) }() // until Close
	s.T.Cleanup(func() { s.NoError(server.Close()) })
	return listener.Addr().String()
}
