package scene

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Services runs what a scene's addresses are for: web servers, and services in Consul's catalog.
type Services struct{ s *Scene }

// WebPort is where the web servers of these tests listen.
const WebPort = 8080

// webConfig is a web server that answers every request with a status and a text.
const webConfig = NginxHead + `
  server {
    listen 8080;
    listen [::]:8080;
    location / { return %d "%s"; }
  }
}
`

// NginxHead is the beginning of every configuration of nginx, up to the first server.
const NginxHead = `daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 128; }
http {
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;`

// CheckWeb is a check of the web server, and RequireWeb the line of a vip block.
const (
	// CheckWeb is a check of the web server.
	CheckWeb = `
check "web" { http = "http://127.0.0.1:8080/" }
`
	// RequireWeb makes an address depend on that check.
	RequireWeb = `require = ["web"]`
)

// Web starts a web server on a host, which answers with this status and the host's name.
func (sv Services) Web(h *lab.Host, status int) *lab.Process {
	sv.s.T.Helper()
	file, err := h.WriteFile(filepath.Join("nginx", "nginx.conf"), fmt.Appendf(nil, webConfig, status, h.Name))
	sv.s.NoError(err)
	p := sv.s.Launch(h, "nginx", lab.Command{Args: []string{"nginx", "-e", "stderr", "-p", filepath.Dir(file), "-c", file}})
	sv.s.Await(Expect("a web server on "+h.Name, func() error {
		ctx, cancel := context.WithTimeout(sv.s.T.Context(), Slack)
		defer cancel()
		conn, err := h.Dial(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", WebPort))
		if err == nil {
			_ = conn.Close()
		}
		return err
	}))
	return p
}

// ServedAt is met when the web server of a host answers at a port of the address.
func (sv Services) ServedAt(port uint16, by *lab.Host) Condition {
	return Expect("the service of "+by.Name+" behind the address", func() error {
		url := fmt.Sprintf("http://%s/", netip.AddrPortFrom(sv.s.VIP, port))
		out, err := sv.s.Client.Run(sv.s.T.Context(), lab.Command{Args: []string{"curl", "-sS", "--fail", "--max-time", "5", url}})
		if got := strings.TrimSpace(string(out)); err == nil && got != by.Name {
			err = fmt.Errorf("answered by %q", got)
		}
		return err
	})
}

// AddressTag is the tag by which a service asks for an address.
func AddressTag(addr any) string { return fmt.Sprint("consul-vip.address=", addr) }

// StartPool starts an instance whose pool is both subnets of the lab, and waits until it is a member.
func (sv Services) StartPool(h *lab.Host, c Config) *lab.Process {
	sv.s.T.Helper()
	pool := fmt.Sprintf("pool \"lab\" {\n addresses = [%q, %q]\n services = [\"%s-*\"]\n}\n", lab.Subnet, lab.Subnet6, sv.s.Name)
	p := sv.s.StartFrom(h, sv.s.Configure(h, fmt.Sprintf("socket = %q\n", sv.s.CLI.SocketOf(h))+sv.s.Head(c)+sv.s.HTTP.Listening()+pool), c.Env...)
	sv.s.Await(Expect("a member on "+h.Name, func() error {
		_, err := sv.s.Store.Priorities(h)
		return err
	}))
	return p
}

// StartWithCheck starts an instance whose addresses require the scene's service "web". inConsul and inCheck are further lines for the
// consul block and for the check block.
func (sv Services) StartWithCheck(h *lab.Host, inConsul, inCheck string) *lab.Process {
	sv.s.T.Helper()
	check := fmt.Sprintf("check \"web\" {\n  service = \"%s-web\"\n%s\n}\n", sv.s.Name, inCheck)
	return sv.s.StartFrom(h, sv.s.Configure(h, sv.s.HCL(Config{Consul: inConsul, VIP: RequireWeb})+check))
}

// Register registers a service of the scene with a host's agent, with a TTL check that has a status.
func (sv Services) Register(h *lab.Host, name, status string, tags ...string) (id string) {
	sv.s.T.Helper()
	id, agent := sv.s.Name+"-"+name, sv.s.Cluster.Of(h).API.Agent()
	sv.s.NoError(agent.ServiceRegister(&api.AgentServiceRegistration{
		Name: id, Tags: tags, Check: &api.AgentServiceCheck{CheckID: id, TTL: "1h", Status: status},
	}))
	sv.s.T.Cleanup(func() { _ = agent.ServiceDeregister(id) }) // the test may have done so
	return id
}

// Followers are the two ways in which an address follows a service. Each starts an instance on a host.
var Followers = map[string]func(s *Scene, h *lab.Host) *lab.Process{
	"pool":          func(s *Scene, h *lab.Host) *lab.Process { return s.Services.StartPool(h, Config{}) },
	"service check": func(s *Scene, h *lab.Host) *lab.Process { return s.Services.StartWithCheck(h, "", "") },
}
