package platform

import (
	"fmt"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// newPoolRecipe boots three Nomad clients for a page.
func newPoolRecipe(t *testing.T, page string) *recipe {
	t.Helper()
	scene.NeedsNomad(t)
	r := bootRecipe(t, openPage(t, page), lab.ClusterConfig{})
	for _, b := range r.systems {
		b.Does("sed", "-i", "s/^hosts:.*/hosts: files/", "/etc/nsswitch.conf") // Python would wait for a DNS server at its start
	}
	r.startsNomad(rawExec)
	r.nomadIsReady(r.systems[0])
	return r
}

// deploysPools runs the agents with a configuration, and waits until all are members.
func (r *recipe) deploysPools(hcl string) {
	r.T.Helper()
	first := r.systems[0]
	write(first, "vip.hcl", hcl)
	r.does(first, "consul-vip job vip.hcl | nomad job run -")
	r.AwaitWithin(2*scene.Soon, r.prints(first, "consul-vip members", `(?s)\nh1 .*\nh2 .*\nh3 `))
}

// TestLendingPools gives two teams the pools of the guide. One copies the other's job with its tag, and must not get the address when
// the original is deployed, nor when it keeps crashing. Prometheus reports the copy and the crash.
func TestLendingPools(t *testing.T) {
	t.Parallel()
	r := newPoolRecipe(t, "guides/pools.md#Lend addresses to teams")
	first, shop := r.systems[0], r.Servers[0]
	r.deploysPools(r.page.next(`pool "shop"`) + `http { address = ":9555" }`)
	hello := codeBlocks(t, "guides/pools.md#Run a job with a tag")[1].text
	// Each team has one instance, on a host of its own.
	deploys := func(team string, h *lab.Host, replace ...string) {
		write(first, team+".nomad.hcl", strings.NewReplacer(append(replace,
			`name = "hello"`, fmt.Sprintf("name = %q", team+"-hello"),
			"count          = 2", fmt.Sprintf("constraint {\nattribute = \"${node.unique.name}\"\nvalue = %q\n}", h.Name),
		)...).Replace(hello))
		r.does(first, fmt.Sprintf("nomad namespace apply %[1]s; nomad job run -detach -namespace=%[1]s %[1]s.nomad.hcl", team))
	}
	answers := func(text string) scene.Condition {
		return r.prints(first, "curl -sS --max-time 5 http://10.77.0.100:8000/", "^"+text+"$")
	}
	deploys("shop", shop, `"5s"`, `"20s"`) // this shutdown_delay makes the next deployment give the address back
	r.AwaitWithin(2*scene.Soon, answers("Hello"))
	p := r.startsPrometheus(r.bootInstalled(r.Observer), "teams")
	r.Await(p.says(`consul_vip_service_address{cluster=%q}`, map[string]string{shop.Name: "1"}))
	r.Pass(3 * scene.Calm) // in which a condition would have become an alert
	r.Holds(p.says(`ALERTS{cluster=%q, alertname=~"ConsulVIP(NoSuccessor|ServiceGone|TagIgnored)"}`, nil))

	deploys("blog", r.Servers[1], `"Hello"`, `"Copy"`)
	r.AwaitWithin(2*scene.Soon, r.prints(first, "consul-vip status || true", `blog-hello +h2 +the pool shop does not allow`))
	r.Await(p.fires("ConsulVIPTagIgnored", ""))

	deploys("shop", shop, `"Hello"`, `"Hello again"`)
	r.AwaitWithin(3*scene.Soon, answers("Hello again"))

	deploys("shop", shop, `"http.server"`, `"no.such.module"`)
	r.AwaitWithin(9*scene.Soon, p.fires("ConsulVIPServiceGone", ""))
	r.Equal([]string{shop.Name}, r.Pinger.Report().Hosts(), "owners seen by the client")
}
