package integration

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
)

// linger is how long an owner keeps the address of a service that has left.
const linger = 10 * time.Second

func addressTag(addr any) string { return fmt.Sprint("consul-vip.address=", addr) }

// ownCatalog returns a lab for a test that counts ignored tags. An agent also reports those of other tests' services.
func ownCatalog(t *testing.T) *lab.Lab {
	t.Helper()
	return ownLab(t, lab.Clients.Cluster())
}

// startPool starts an instance whose pool is both subnets of the lab, and waits until it is a member.
func (s *scene) startPool(h *lab.Host, c config) *lab.Process {
	s.t.Helper()
	pool := fmt.Sprintf("pool \"lab\" {\n addresses = [%q, %q]\n services = [\"%s-*\"]\n}\n", lab.Subnet, lab.Subnet6, s.name)
	p := s.startFrom(h, s.configure(h, fmt.Sprintf("socket = %q\n", s.socketOf(h))+s.head(c)+s.listening()+pool), c.env...)
	s.await(condition{"a member on " + h.Name, func() error {
		_, err := s.priorities(h)
		return err
	}})
	return p
}

// register registers a service of the scene with a host's agent, with a TTL check that has a status.
func (s *scene) register(h *lab.Host, name, status string, tags ...string) (id string) {
	s.t.Helper()
	id, agent := s.name+"-"+name, s.Cluster.Of(h).API.Agent()
	s.NoError(agent.ServiceRegister(&api.AgentServiceRegistration{
		Name: id, Tags: tags, Check: &api.AgentServiceCheck{CheckID: id, TTL: "1h", Status: status},
	}))
	s.t.Cleanup(func() { _ = agent.ServiceDeregister(id) }) // the test may have done so
	return id
}

// statusSays is met when the output of "consul-vip status" has each text.
func (s *scene) statusSays(h *lab.Host, texts ...string) condition {
	return condition{fmt.Sprintf("status to say %q", texts), func() error {
		out := s.command(h, "status").stdout
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return errors.New(out)
			}
		}
		return nil
	}}
}

// pageHas is met when the status page of a host has a text.
func (s *scene) pageHas(h *lab.Host, text string) condition {
	return condition{fmt.Sprintf("the page of %s to have %q", h.Name, text), func() error {
		if _, page := s.ask(h, "/"); !strings.Contains(page, text) {
			return errors.New(page)
		}
		return nil
	}}
}

// TestPool follows a service with two tags, which Consul's API registers, beside one that wants what it may not have.
func TestPool(t *testing.T) {
	t.Parallel()
	n := int(addresses.Add(1))
	s := newSceneWith(t, ownCatalog(t), everyAddress, ipv4.addr(n), ipv6.addr(n))
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	p1, p2, p3 := s.startPool(h1, config{}), s.startPool(h2, config{}), s.startPool(h3, config{})
	tags := []string{addressTag(s.vips[0]), addressTag(s.vips[1])}
	web := s.register(h1, "web", api.HealthCritical, tags...)
	s.await(s.statusSays(h1, "h1 cannot take it: its service is not healthy"))
	s.holds(s.unbound())

	began := time.Now()
	s.NoError(s.Cluster.Of(h1).API.Agent().UpdateTTL(web, "", api.HealthPassing))
	s.await(s.allOn(h1, s.vips...))
	t.Log("from healthy to bound:", time.Since(began))
	s.await(s.ownedBy(h1))
	s.Equal(web, s.status(h1).text("service"))
	s.await(s.metricIs(h1, fmt.Sprintf(`service_address{service=%q,pool="lab",vip=%q}`, web, s.vip), 1))
	s.await(s.pageHas(h3, "service "+web))

	greedy := s.register(h3, "greedy", api.HealthPassing, tags[0], addressTag(h2.Addr), addressTag(s.Gateway.Addr),
		addressTag(lab.Subnet.Addr()), addressTag("192.0.2.1"), addressTag("\x1b[2J<b>"))
	s.await(s.statusSays(h1, "belongs to the service "+web, "own address or a gateway of h2", "gateway of h1", "reserved in the subnet", "in no pool", "not a tag such as"))
	s.await(s.metricIs(h3, "ignored_tags", 6))
	s.Contains(s.succeed(h3, "status", "-local", "-socket="+s.socketOf(h3)), greedy)
	s.await(s.pageHas(h3, "= [2J&lt;b&gt; of the service "+greedy))
	s.Contains(s.found(s.doctor(h3), "pools", "warning").Found, greedy)
	s.found(s.doctor(h1), "members", "ok")

	s.register(h2, "web", api.HealthPassing, tags...)
	s.await(s.memberWith(h2, s.vips[1], 100))
	s.restartClient()
	s.NoError(s.Cluster.Of(h1).API.Agent().ServiceDeregister(web))
	s.await(s.allOn(h2, s.vips...))
	s.await(s.ownedBy(h2))
	s.noLongGap()

	began = time.Now()
	s.NoError(s.Cluster.Of(h2).API.Agent().ServiceDeregister(web))
	s.await(s.ownedBy(h3))
	s.Greater(time.Since(began), linger)
	s.Equal(greedy, s.status(h1).text("service"))
	s.await(s.notOn(h2))
	s.await(condition{"status to list " + s.vips[1].String() + " only as given back", func() error {
		r := s.command(h1, "status")
		if table, rest, _ := strings.Cut(r.stdout, "\nDOWN "); r.code != 0 || strings.Contains(table, s.vips[1].String()) || !strings.Contains(rest, s.vips[1].String()) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	}})
	s.Len(logged(p3, "ignoring a tag"), 6)
	s.running(p1, p2, p3)
}

// TestPoolOutlastsConsul has a service from Consul's files keep its address through all that may hide it.
func TestPoolOutlastsConsul(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Token, cluster.SlowSerf = managementToken, true // the session must outlast a restart of its agent
	s := newAccessScene(t, ownLab(t, cluster))
	h, web := s.Servers[0], s.name+"-web"
	agent := s.Cluster.Of(h)
	s.defineService(agent, web, netip.AddrPortFrom(h.Loopback, s.idleServer(h))) // not Consul's port, which opens after its checks start
	_, blind := s.grant(example(t, "acl-policy.hcl"))
	_, reader := s.grant(example(t, "acl-policy.hcl") + fmt.Sprintf(`service_prefix "%s-" { policy = "read" }`, s.name))
	c, tokenFile := s.withTokenFile(blind.SecretID)
	c.sessionTTL, c.consul = 2*time.Minute, c.consul+"\ncheck_ttl = \"0s\""
	use := func(token *api.ACLToken) {
		s.NoError(os.WriteFile(tokenFile+".new", []byte(token.SecretID), 0o600))
		s.NoError(os.Rename(tokenFile+".new", tokenFile))
	}
	p := s.startPool(h, c)
	s.await(mentions(p, `missing ACL permission: service_prefix "consul-vip-" { policy = "read" }`))
	use(reader)
	s.await(s.ownedBy(h))
	events := s.monitor(h)
	unfit := len(logged(p, "a service is not fit")) // until the first run of its check

	s.NoError(agent.Stop(t.Context()))
	s.await(mentions(p, "reading the services failed"))
	s.NoError(agent.Start())
	s.await(logs(p, "reading the services works again", 1))
	s.retry("finding the service healthy again", func() error {
		status, _, err := agent.API.Agent().AgentHealthServiceByName(web)
		if err == nil && status != api.HealthPassing {
			err = errors.New(status)
		}
		return err
	})
	s.pass(calm) // for a poll

	const failed = "reading the services failed, trying again"
	failures := len(logged(p, failed))
	use(blind)
	s.awaitWithin(2*soon, logs(p, failed, failures+1))
	s.Contains(logged(p, failed)[failures].Get("error"), fmt.Sprint(http.StatusForbidden))
	use(reader)
	s.await(logs(p, "reading the services works again", failures+1))

	for _, server := range s.Cluster.Servers {
		s.NoError(server.Freeze(t.Context()))
	}
	s.pass(2 * calm)
	for _, server := range s.Cluster.Servers {
		s.NoError(server.Thaw())
	}
	s.consulReady()
	s.holds(removed(events, s.vip, false))
	s.Len(logged(p, "a service is not fit"), unfit)

	use(blind)
	s.NoError(agent.API.Agent().ServiceDeregister(web))
	s.awaitWithin(2*soon, logs(p, "a service is not fit", unfit+1)) // 404, although the token may not read it
}

// defineService adds a service that asks for the address to the file of a Consul agent, and reloads that.
func (s *accessScene) defineService(agent *lab.ConsulAgent, name string, checked netip.AddrPort) {
	s.t.Helper()
	var settings map[string]any
	file := filepath.Join(agent.Host.Dir, "consul.json")
	s.NoError(json.Unmarshal([]byte(readFile(s.t.T, file)), &settings))
	settings["service"] = map[string]any{
		"name": name, "tags": []string{addressTag(s.vip)}, "token": managementToken,
		"check": map[string]any{"tcp": checked.String(), "interval": "3s"},
	}
	text, err := json.Marshal(settings)
	s.NoError(err)
	s.NoError(os.WriteFile(file, text, 0o600))
	s.NoError(agent.API.Agent().Reload())
}
