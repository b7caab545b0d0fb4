package services

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// linger is how long an owner keeps the address of a service that has left.
const linger = 10 * time.Second

// ownCatalog returns a lab for a test that counts ignored tags. An agent also reports those of other tests' services.
func ownCatalog(t *testing.T) *lab.Lab {
	t.Helper()
	return scene.OwnLab(t, lab.Clients.Cluster())
}

// pageHas is met when the status page of a host has a text.
func pageHas(s *scene.Scene, h *lab.Host, text string) scene.Condition {
	return scene.Expect(fmt.Sprintf("the page of %s to have %q", h.Name, text), func() error {
		if _, page := s.HTTP.Ask(h, "/"); !strings.Contains(page, text) {
			return errors.New(page)
		}
		return nil
	})
}

// TestPool follows a service with two tags, which Consul's API registers, beside one that wants what it may not have.
func TestPool(t *testing.T) {
	t.Parallel()
	s := scene.NewWith(t, ownCatalog(t), scene.EveryAddress, scene.IPv4.Next(), scene.IPv6.Next())
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	p1, p2, p3 := s.Services.StartPool(h1, scene.Config{}), s.Services.StartPool(h2, scene.Config{}), s.Services.StartPool(h3, scene.Config{})
	tags := []string{scene.AddressTag(s.VIPs[0]), scene.AddressTag(s.VIPs[1])}
	web := s.Services.Register(h1, "web", api.HealthCritical, tags...)
	s.Await(s.CLI.StatusSays(h1, "h1 cannot take it: its service is not healthy"))
	s.Holds(s.Addresses.Unbound())

	began := time.Now()
	s.NoError(s.Cluster.Of(h1).API.Agent().UpdateTTL(web, "", api.HealthPassing))
	s.Await(s.Addresses.AllOn(h1, s.VIPs...))
	t.Log("from healthy to bound:", time.Since(began))
	s.Await(s.OwnedBy(h1))
	s.Equal(web, s.CLI.Status(h1).Text("service"))
	s.Await(s.HTTP.MetricIs(h1, fmt.Sprintf(`service_address{service=%q,pool="lab",vip=%q}`, web, s.VIP), 1))
	s.Await(pageHas(s, h3, "service "+web))

	greedy := s.Services.Register(h3, "greedy", api.HealthPassing, tags[0], scene.AddressTag(h2.Addr), scene.AddressTag(s.Gateway.Addr),
		scene.AddressTag(lab.Subnet.Addr()), scene.AddressTag("192.0.2.1"), scene.AddressTag("\x1b[2J<b>"))
	s.Await(s.CLI.StatusSays(h1, "belongs to the service "+web, "own address or a gateway of h2", "gateway of h1", "reserved in the subnet", "in no pool", "not a tag such as"))
	s.Await(s.HTTP.MetricIs(h3, "ignored_tags", 6))
	s.Contains(s.CLI.Succeed(h3, "status", "-local", "-socket="+s.CLI.SocketOf(h3)), greedy)
	s.Await(pageHas(s, h3, "= [2J&lt;b&gt; of the service "+greedy))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h3), "pools", "warning").Found, greedy)
	s.CLI.Found(s.CLI.Doctor(h1), "members", "ok")

	s.Services.Register(h2, "web", api.HealthPassing, tags...)
	s.Await(s.Store.MemberWith(h2, s.VIPs[1], 100))
	s.RestartClient()
	s.NoError(s.Cluster.Of(h1).API.Agent().ServiceDeregister(web))
	s.Await(s.Addresses.AllOn(h2, s.VIPs...))
	s.Await(s.OwnedBy(h2))
	s.Traffic.NoLongGap()

	began = time.Now()
	s.NoError(s.Cluster.Of(h2).API.Agent().ServiceDeregister(web))
	s.Await(s.OwnedBy(h3))
	s.Greater(time.Since(began), linger)
	s.Equal(greedy, s.CLI.Status(h1).Text("service"))
	s.Await(s.Addresses.NotOn(h2))
	s.Await(givenBack(s, h1, s.VIPs[1]))
	s.Len(scene.Logged(p3, "ignoring a tag"), 6)
	s.Running(p1, p2, p3)
}

// TestPoolOutlastsConsul has a service from Consul's files keep its address through all that may hide it.
func TestPoolOutlastsConsul(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Token, cluster.SlowSerf = scene.ManagementToken, true // the session must outlast a restart of its agent
	s := scene.NewAccess(t, scene.OwnLab(t, cluster))
	h, web := s.Servers[0], s.Name+"-web"
	agent := s.Cluster.Of(h)
	defineService(s, agent, web, netip.AddrPortFrom(h.Loopback, s.Services.IdleServer(h))) // not Consul's port, which opens after its checks start
	_, blind := s.Grant(scene.HostPolicy(t, h))
	_, reader := s.Grant(scene.HostPolicy(t, h) + fmt.Sprintf(`service_prefix "%s-" { policy = "read" }`, s.Name))
	c, tokenFile := s.WithTokenFile(blind.SecretID)
	c.Consul += "\ncheck_ttl = \"0s\"" // a slow restart would outlast the default
	use := func(token *api.ACLToken) {
		s.NoError(os.WriteFile(tokenFile+".new", []byte(token.SecretID), 0o600))
		s.NoError(os.Rename(tokenFile+".new", tokenFile))
	}
	p := s.Services.StartPool(h, c)
	s.Await(scene.Mentions(p, `missing ACL permission: service_prefix "consul-vip-" { policy = "read" }`))
	use(reader)
	s.Await(s.OwnedBy(h))
	events := s.Addresses.Monitor(h)
	unfit := len(scene.Logged(p, "a service is not fit")) // until the first run of its check

	s.NoError(agent.Stop(t.Context()))
	s.Await(scene.Mentions(p, "reading the services failed"))
	s.NoError(agent.Start())
	s.Await(scene.Logs(p, "reading the services works again", 1))
	s.Retry("finding the service healthy again", func() error {
		status, _, err := agent.API.Agent().AgentHealthServiceByName(web)
		if err == nil && status != api.HealthPassing {
			err = errors.New(status)
		}
		return err
	})
	s.Pass(scene.Calm) // for a poll

	const failed = "reading the services failed, trying again"
	failures := len(scene.Logged(p, failed))
	use(blind)
	s.AwaitWithin(2*scene.Soon, scene.Logs(p, failed, failures+1))
	s.Contains(scene.Logged(p, failed)[failures].Get("error"), fmt.Sprint(http.StatusForbidden))
	use(reader)
	s.Await(scene.Logs(p, "reading the services works again", failures+1))

	for _, server := range s.Cluster.Servers {
		s.NoError(server.Freeze(t.Context()))
	}
	s.Pass(2 * scene.Calm)
	for _, server := range s.Cluster.Servers {
		s.NoError(server.Thaw())
	}
	s.ConsulReady()
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Len(scene.Logged(p, "a service is not fit"), unfit)

	use(blind)
	s.NoError(agent.API.Agent().ServiceDeregister(web))
	s.AwaitWithin(2*scene.Soon, scene.Logs(p, "a service is not fit", unfit+1)) // 404, although the token may not read it
}

// defineService adds a service that asks for the address to the file of a Consul agent, and reloads that.
func defineService(s *scene.Access, agent *lab.ConsulAgent, name string, checked netip.AddrPort) {
	s.T.Helper()
	var settings map[string]any
	file := filepath.Join(agent.Host.Dir, "consul.json")
	s.NoError(json.Unmarshal([]byte(scene.ReadFile(s.T.T, file)), &settings))
	settings["service"] = map[string]any{
		"name": name, "tags": []string{scene.AddressTag(s.VIP)}, "token": scene.ManagementToken,
		"check": map[string]any{"tcp": checked.String(), "interval": "3s"},
	}
	text, err := json.Marshal(settings)
	s.NoError(err)
	s.NoError(os.WriteFile(file, text, 0o600))
	s.NoError(agent.API.Agent().Reload())
}
