package platform

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestRecipeRouters follows docs/recipes/routers.md. An inner machine requests a page outside, which only a router
// with both addresses can bring it.
func TestRecipeRouters(t *testing.T) {
	t.Parallel()
	r := newRecipe(t, "recipes/routers.md", lab.ClusterConfig{Hosts: 2, ClientAgents: true, ConsulNetwork: true})
	inner := r.bootInstalled(r.ConsulServers[2]) // and the server of Prometheus
	outside := r.wiresRouters(inner.Host)

	r.writes("/etc/sysctl.d/90-router.conf")
	r.writes("/etc/nftables.conf")
	r.runs("systemctl enable nftables", r.systems...)
	r.writes("/etc/consul-vip/vip.hcl")
	r.createsTokens()
	r.writes("/etc/systemd/system/consul-vip.service.d/site.conf")
	r.runs("systemctl daemon-reload", r.systems...)
	r.sees("consul-vip doctor", `(?s)10.77.0.100 +held .* h1:100 h2:100.*192.168.1.1 +held .* h1:100 h2:100`, r.systems...)
	r.sees("ip route replace default", "1 received", inner)
	p := r.addsAlerts(inner, "routers")

	r.moves("a move", outside, r.byCommand("consul-vip move"))
	for _, ifname := range []string{"eth0", "eth1"} {
		r.allReady(p)
		unplugged, _ := r.moves("the loss of "+ifname, outside, func(b *scene.System) { r.NoError(b.Host.Unplug(ifname)) })
		r.Await(p.fires("ConsulVIPNoSuccessor", ""))
		r.NoError(unplugged.Host.Plug(ifname))
	}
	r.allReady(p)
	dead, _ := r.moves("a power cut", outside, r.cutsPower)
	r.Await(p.fires("ConsulVIPInstanceDown", dead.Host.Name))
}

// wiresRouters builds the inner network with a machine in it, and a web server outside that answers only the
// floating address.
func (r *recipe) wiresRouters(inner *lab.Host) visitor {
	r.T.Helper()
	prefix := netip.MustParsePrefix
	r.cables = []string{"eth1"}
	r.NoError(r.AddSegment("eth1", map[*lab.Host]netip.Prefix{
		r.Servers[0]: prefix("192.168.1.11/24"), r.Servers[1]: prefix("192.168.1.12/24"),
		inner: prefix("192.168.1.50/24"), r.ConsulServers[1]: prefix("192.168.1.250/24"),
	}))
	for _, b := range r.systems {
		allowSysctls(b)
		r.NoError(b.Host.SetSysctl("net/ipv4/ip_forward", "0")) // a new namespace has the machine's setting
	}
	r.NoError(r.Gateway.AddAddress("lo", prefix("198.51.100.10/32")))
	r.serveHTTP(r.Gateway, ":80", func(w http.ResponseWriter, request *http.Request) {
		if !strings.HasPrefix(request.RemoteAddr, "10.77.0.100:") {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	return visitor{inner, "http://198.51.100.10/"}
}

// allowSysctls lets a system change the settings of its host's network, which nspawn mounts read-only.
func allowSysctls(b *scene.System) {
	b.Scene.T.Helper()
	b.Does("mount", "--bind", "/proc/sys/net", "/proc/sys/net")
	b.Does("mount", "-o", "remount,bind,rw", "/proc/sys/net")
}
