package integration

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// keepalivedConfig is what the load balancers have before the recipe, but for the priority.
const keepalivedConfig = `vrrp_instance WEB {
  interface eth0
  virtual_router_id 61
  priority %d
  virtual_ipaddress {
    10.77.0.100
  }
}
`

// TestRecipeHAProxy follows docs/recipe-haproxy.md with Debian's HAProxy and keepalived.
func TestRecipeHAProxy(t *testing.T) {
	t.Parallel()
	r := newRecipe(t, "recipe-haproxy.md", lab.ClusterConfig{Hosts: 2, ClientAgents: true})
	h1, h2 := r.systems[0], r.systems[1]
	web := visitor{r.Client, "http://10.77.0.100/"}
	for _, app := range r.ConsulServers[:2] {
		r.serveHTTP(app, ":8080", func(http.ResponseWriter, *http.Request) {})
	}
	for i, b := range r.systems {
		b.write("/etc/keepalived/keepalived.conf", fmt.Sprintf(keepalivedConfig, 101-i))
		b.does("systemctl", "enable", "--now", "haproxy", "keepalived")
		r.await(r.servesAll(h1.host))
	}

	r.createsTokens()
	r.writes("/etc/haproxy/haproxy.cfg")
	r.runs("systemctl reload haproxy", h1, h2)
	r.writes("/etc/consul-vip/vip.hcl")
	r.writes("/etc/systemd/system/consul-vip.service.d/site.conf")
	r.runs("consul-vip validate", h1, h2)
	r.runs("systemctl disable --now keepalived", h2)
	r.sees("consul-vip members", `(?m)^h2 +alive +\S+ +no[ -]*$`, h2)
	r.moves("the switch from keepalived", h1, web, func() { r.runs("consul-vip unpin", h1) })
	r.sees("consul-vip doctor", `10.77.0.100 +held +h2 .* h1:100 h2:100`, h1, h2)
	p := r.addsAlerts(r.bootInstalled(r.Observer), "web")

	r.moves("a stop of HAProxy", h2, web, func() { r.runs("systemctl stop haproxy", h2) })
	r.await(p.fires("ConsulVIPCheckUnfit", "h2"))
	r.runs("systemctl start haproxy", h2)
	r.allReady(p)

	r.moves("a drain", h1, web, func() { r.runs("consul-vip drain", h1) })
	r.runs("consul-vip undrain", h1)
	r.allReady(p)

	r.moves("a power cut", h2, web, func() { r.cutsPower(h2) })
	r.await(p.fires("ConsulVIPInstanceDown", "h2"))
}
