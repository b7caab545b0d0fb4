package platform

// Updates of addresses that have few fit hosts, and updates in unkind surroundings.

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// onlyWithTheFile has an address that a host can take only while it has /etc/primary. Its check takes some seconds to rise.
const onlyWithTheFile = `consul { token_file = "/etc/consul-vip.token" }
check "primary" {
  command = ["/usr/bin/test", "-e", "/etc/primary"]
  rise    = 4
}
vip "10.77.0.100" {
  require       = ["primary"]
  when_none_fit = "release"
}
`

var mistypedFile = strings.Replace(onlyWithTheFile, "/etc/primary", "/etc/primray", 1)

// longestOutage returns for how long no visitor of the first address was served during an event.
func (d *deployment) longestOutage(event func()) (longest time.Duration) {
	d.T.Helper()
	c := newCrowd(d.Scene, siteAddresses[0]+":8080", visitorsApart)
	defer c.leaves()
	d.Await(c.gets(""))
	event()
	d.Await(c.gets(""))
	c.leaves()
	var last time.Time
	for _, r := range c.requests { // in the order of their ends
		if r.outcome != served {
			continue
		}
		if !last.IsZero() {
			longest = max(longest, r.ended.Sub(last))
		}
		last = r.ended
	}
	return longest
}

func TestDeployToADatabase(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "default", onlyWithTheFile)
	write(d.systems[1], "/etc/primary", "")
	d.passes(onlyWithTheFile)
	reverts := func(reason, config string, flags ...string) {
		var out string
		t.Log("the longest outage:", d.longestOutage(func() { out = d.fails(config, flags...) }))
		d.Regexp(`the job is reverted, because `+reason, out)
		d.succeedsAsAdmin("consul-vip status")
	}
	d.story("a mistyped check", func() { reverts(`h2 can no longer serve 10.77.0.100: check primary`, mistypedFile) })
	d.story("an agent that exits on the primary", func() {
		for _, b := range []*scene.System{d.systems[0], d.systems[2]} {
			d.does(b, "cp /etc/consul-vip-tls/ca.pem /etc")
		}
		reverts(`h2 has an agent that exits`, onlyWithTheFile, "-env=CONSUL_CACERT=/etc/ca.pem")
	})
}

func TestDeployTwiceAtOnce(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "default", onlyWithTheFile)
	two := "-constraint=node.unique.name!=h3"
	for _, b := range d.systems[:2] {
		write(b, "/etc/primary", "")
	}
	d.passes(onlyWithTheFile, two)
	for _, apart := range []int{1, 5, 20} {
		d.story(fmt.Sprintf("the same mistake after %d s", apart), func() {
			command := d.command(mistypedFile, two)
			d.visitedAt(siteAddresses[:1], func() {
				d.ends(1, fmt.Sprintf("%s >first 2>&1 & sleep %d; %s; code=$?; wait $! && code=0; cat first; (exit $code)", command, apart, command))
			})
			d.Contains(d.passes(onlyWithTheFile, two), "The job is unchanged.")
		})
	}
}

func TestDeployBeforeTheBinary(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.ClusterConfig{}, func(b *scene.System) { // so that the binary can be replaced
		b.Does("sh", "-ec", "umount /usr/local/bin/consul-vip; install /usr/bin/consul-vip /usr/local/bin")
	})
	first := s.systems[0]
	write(first, "vip.hcl", `vip "10.77.0.100" {}`)
	next := s.buildsAs(nextVersion)
	const deploy = "./consul-vip deploy vip.hcl 2>&1"
	tries(s.Scene, "the upgrade", func() {
		s.downloads(s.ConsulVIP)
		s.installsDownload()
		s.does(first, deploy)
		s.downloads(next)
		s.Regexp(`~ version: .* -> 99.0.0\n(?s).*Warning: the job is for version 99.0.0, but h1 runs \S+, h2 runs \S+, h3 runs `, s.does(first, deploy))
		s.installsDownload()
		s.staysUntilAllRun(nextVersion, func() { s.NotContains(s.does(first, deploy), "Warning") })
	})
	s.Contains(s.does(first, deploy), "The job is unchanged.")
}

// TestDeployThroughAProxy has a rate limit before Nomad's API, and a Nomad that demands the submitter's token for Consul.
func TestDeployThroughAProxy(t *testing.T) {
	t.Parallel()
	needs.Program(t, "nginx")
	r := bootForGuide(t, lab.ClusterConfig{})
	write(r.systems[0], "/etc/nomad.d/submitter.hcl", fmt.Sprintf("consul {\n  allow_unauthenticated = false\n  token = %q\n}\n", scene.ManagementToken))
	r.preparesClients("")
	first := r.systems[0]
	r.nomadIsReady(first)
	r.runs("cat >vip.hcl", first)
	r.createsTokens()
	r.page.blocks = nil // TestNomadGuide follows the rest
	write(first, "nginx.conf", `pid /run/proxy.pid;
		events {}
		http {
			access_log /run/proxy.log;
			limit_req_zone $binary_remote_addr zone=nomad:1m rate=8r/s;
			server {
				listen 127.0.0.1:4600;
				limit_req zone=nomad burst=5 nodelay;
				location / { proxy_pass http://127.0.0.1:4646; }
			}
		}`)
	r.does(first, "systemd-run --property=Type=forking nginx -e /run/proxy.errors -c /root/nginx.conf")
	d := &deployment{recipe: r, first: first}
	site := siteWith(`require = ["web"]`, siteAddresses[0])
	withToken := func(rules string) {
		_, token := (&scene.Access{Scene: d.Scene}).Grant(codeBlocks(t, nomadGuide+"#Permissions of `deploy`")[1].text + rules)
		d.operator = "export NOMAD_ADDR=http://127.0.0.1:4600 CONSUL_HTTP_TOKEN=" + token.SecretID + "\n"
	}
	withToken("")
	d.Regexp(`nothing has changed: .*demands .*key_prefix ""`, d.fails(site))
	withToken(`key_prefix "" { policy = "read" }`)
	d.Regexp(allPass, d.passes(site))
	d.story("a good and a bad update", func() {
		d.visitedAt(siteAddresses[:1], func() {
			d.Regexp(allPass, d.passes(d.changed(site)))
			d.Regexp(`h\d is back\nconsul-vip: the job is reverted`, d.fails(strings.Replace(site, "8080", "8081", 1)))
		})
	})
	d.Contains(d.does(first, "cat /run/proxy.log"), `" 503 `, "the proxy has turned requests away")

	d.Regexp(`^consul-vip: .*; check that NOMAD_ADDR leads to Nomad\n$`, d.ends(1, "NOMAD_ADDR=http://127.0.0.1:8500 "+d.command(site)))
	d.Contains(d.endsAfterWaiting(0, "pid=$(systemctl show --value -p MainPID nomad); kill -STOP $pid; "+d.command(site, "-dry-run")+
		" >out & until [ -s out ] || ! kill -0 $!; do sleep 0.1; done; kill -CONT $pid; wait $!; code=$?; cat out; (exit $code)"), "Waiting for Nomad")
}
