package platform

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// nomadServers is the cluster that the hosts have before the recipe.
const nomadServers = `
server {
  enabled          = true
  bootstrap_expect = 3
  server_join {
    retry_join     = ["10.77.0.11", "10.77.0.12", "10.77.0.13"]
    retry_interval = "1s"
  }
}
acl {
  enabled = true
}
`

// TestRecipeServers follows docs/recipes/servers.md. The first host that dies is Consul's leader.
func TestRecipeServers(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	r := newRecipe(t, "recipes/servers.md", lab.ClusterConfig{})
	first := r.systems[0]
	api := visitor{r.Client, "http://10.77.0.100:4646/v1/status/leader?stale"} // which needs no quorum
	for _, b := range r.systems {
		r.installsNomad(b, "", nomadServers)
	}

	r.createsTokens()
	r.writes("/etc/nomad.d/consul-vip.hcl")
	r.runs("chmod 700", r.systems...)
	r.logsInToNomad(first)
	write(first, "vip.hcl", r.page.file("vip.hcl"))
	r.runs("echo 'namespace", first)
	r.sees("consul-vip doctor", `10.77.0.100 +held .* h1:100 h2:100 h3:100`, r.systems...)
	p := r.addsAlerts(r.bootInstalled(r.Observer), "servers")

	leader := r.systemOf(r.Ranked(true)[0])
	r.Await(r.prints(leader, "consul-vip move -token-file=/etc/consul-vip.token -pin=false -to="+leader.Host.Name+" 10.77.0.100", ""))
	r.OwnerHeard()
	_, next := r.moves("the death of Consul's leader", api, r.cutsPower)
	r.ConsulServer = r.Cluster.Of(next.Host)
	r.Owner()
	r.OwnerHeard()
	second, last := r.moves("the loss of the quorum", api, r.cutsPower)
	r.sees("consul-vip status -local", `10.77.0.100 +standing_in`, last)
	r.Await(p.fires("ConsulVIPKeeping", last.Host.Name))

	r.Faults.PowerOn(second.Host)
	r.AwaitWithin(2*scene.Soon, r.OwnedBy(last.Host))
	r.Await(p.says(`ALERTS{cluster=%q, alertname="ConsulVIPKeeping"}`, nil))
}
