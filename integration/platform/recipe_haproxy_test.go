package platform

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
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

// TestRecipeHAProxy follows docs/guides/systemd.md with Debian's HAProxy and keepalived.
func TestRecipeHAProxy(t *testing.T) {
	t.Parallel()
	r := newRecipe(t, "guides/systemd.md#Set up two hosts", lab.ClusterConfig{Hosts: 2, ClientAgents: true})
	h1, h2 := r.systems[0], r.systems[1]
	web := visitor{r.Client, "http://10.77.0.100/"}
	for _, app := range r.ConsulServers[:2] {
		r.serveHTTP(app, ":8080", func(http.ResponseWriter, *http.Request) {})
	}
	for i, b := range r.systems {
		write(b, "/etc/keepalived/keepalived.conf", fmt.Sprintf(keepalivedConfig, 101-i))
		b.Does("systemctl", "enable", "--now", "haproxy", "keepalived")
		r.Await(r.ServesAll(h1.Host))
	}

	r.writes("/etc/haproxy/haproxy.cfg")
	r.runs("systemctl reload haproxy", h1, h2)
	r.writes("/etc/consul-vip/vip.hcl")
	r.addsListener()
	r.createsTokens()
	r.env = []string{"CONSUL_HTTP_TOKEN_FILE=/etc/consul-vip.token"}
	r.writes("/etc/systemd/system/consul-vip.service.d/site.conf")
	r.runs("consul-vip validate", h1, h2)
	r.migrates(h1, h2, web)
	r.runs("systemctl enable --now consul-vip", h1, h2)
	r.sees("consul-vip doctor", `10.77.0.100 +held .* h1:100 h2:100`, h1, h2)
	p := r.addsAlerts(r.bootInstalled(r.Observer), "web")

	unfit, _ := r.moves("a stop of HAProxy", web, r.byCommand("systemctl stop haproxy"))
	r.Await(p.fires("ConsulVIPCheckUnfit", unfit.Host.Name))
	r.sees("systemctl start haproxy", `10.77.0.100 +`+unfit.Host.Name+` .* failed-check`, unfit)
	r.allReady(p)

	drained, _ := r.moves("a drain", web, func(b *scene.System) { r.does(b, "consul-vip drain") })
	r.does(drained, "consul-vip undrain")
	r.allReady(p)

	dead, _ := r.moves("a power cut", web, r.cutsPower)
	r.Await(p.fires("ConsulVIPInstanceDown", dead.Host.Name))
}

// addsListener gives each host the http block with which the page on monitoring begins.
func (r *recipe) addsListener() {
	r.T.Helper()
	block := codeBlocks(r.T.T, monitoringGuide)[0].text
	for _, b := range r.systems {
		write(b, "/etc/consul-vip/http.hcl", withOwnAddress(block, b.Host))
	}
}

// migrates follows docs/guides/keepalived.md while keepalived has the address on the owner. No agent may have to start twice.
func (r *recipe) migrates(owner, standby *scene.System, v visitor) {
	r.T.Helper()
	defer r.follows(keepalivedGuide + "#Migrate with a pin")()
	r.runs("systemctl disable --now keepalived", standby)
	r.sees("consul-vip members", `(?m)^h2 +alive +\S+ +no[ -]*$`, standby)
	r.moves("the switch from keepalived", v, r.byCommand("consul-vip unpin"))
	for _, b := range r.systems {
		r.Equal("NRestarts=0\n", b.Does("systemctl", "show", "--property=NRestarts", scene.Unit), "on %s", b.Host.Name)
	}
}
