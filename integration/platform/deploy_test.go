package platform

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const allPass = `((Waiting for .*\n)*h\d has passed\n){3}`

var wrongPort = strings.Replace(goodSite, "8080", "8081", 1)

const refusedPort = `can no longer serve 10\.77\.0\.10\d: check web: .*connection refused`

// TestDeploy has a good and a bad update, and so is among the tests for other versions of Nomad.
func TestDeploy(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "default", goodSite)
	d.Regexp(`^\+ 10.77.0.100\n\+ 10.77.0.101\n\+ 10.77.0.102\n\+ agent on h1, h2, h3\n(?s).*Nothing has changed`, d.passes(goodSite, "-dry-run"))
	d.Empty(d.version(), "the job after a dry run")
	d.Regexp(allPass+`h\d serves 10.77.0.10`, d.passes(goodSite))

	config := goodSite
	d.story("a good update", func() {
		config = d.changed(goodSite)
		var output string
		d.movesNothing(func() { output = d.passes(config) })
		d.Regexp(`^No address comes or goes.\n~ file vip.hcl: \+1 -0 lines\n`+allPass+"h1 serves 10.77.0.100\nh2 serves 10.77.0.101\nh3 serves 10.77.0.102\n$", output)
		d.does(d.first, "consul-vip job "+d.options+" vip.hcl | nomad job plan -") // which fails if that job would replace an agent
	})
	d.story("an unchanged job", func() {
		before := d.version()
		d.Empty(d.replaces(func() { d.Contains(d.passes(config), "The job is unchanged.") }))
		d.Equal(before, d.version())
	})
	d.story("a wrong port", func() {
		d.NoError(compareOutput(shownByGuide(d.T.T), strings.NewReplacer("10.77.0.101", "10.77.0.100", "10.77.0.102", "10.77.0.100").Replace(
			d.stops(refusedPort, strings.Replace(config, "8080", "8081", 1)))))
	})
	d.story("a mistyped address", func() {
		mistyped := strings.Replace(goodSite, "10.77.0.102", "10.78.0.102", 1)
		d.refuses(`lacks 10.77.0.102.*add -remove=10.77.0.102`, mistyped)
		d.refuses(`lacks 10.77.0.102`, mistyped, "-force")
		d.refuses(`both adds 10.78.0.102 and removes 10.77.0.102`, mistyped, "-remove=10.77.0.102")
	})
	d.story("-remove", func() {
		d.visitedAt(siteAddresses[:2], func() {
			d.Regexp(`^- 10.77.0.102, which h\d serves\n~ file .*\n`+allPass, d.passes(siteWith(`require = ["web"]`, siteAddresses[:2]...), "-remove=10.77.0.102"))
		})
		d.NotContains(d.does(d.first, asManager+"consul-vip status; consul kv get -keys consul-vip/"), "10.77.0.102")
	})
}

// shownByGuide returns what the guide shows of a bad update, with any version.
func shownByGuide(t *testing.T) string {
	t.Helper()
	_, shown, _ := strings.Cut(codeBlocks(t, nomadGuide+"#Update the job")[0].text, "\n")
	return strings.Replace(shown, "version 1", "version ...", 1)
}

func TestDeployStopsHarm(t *testing.T) {
	t.Parallel()
	withService := func(name string) string {
		return siteWith(`require = ["web", "registered"]`, siteAddresses...) + fmt.Sprintf("check \"registered\" { service = %q }\n", name)
	}
	d := newDeployment(t, "default", withService("wbe")) // the tokens may read the misspelt service, and not the right one
	for _, h := range d.Servers {
		d.NoError(d.Cluster.Of(h).API.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web"}))
	}
	d.passes(goodSite)

	d.story("a check without its ACL rule", func() {
		d.NotContains(d.stops(`is not ready: its ACL token may not read the service of a required check: web`, withService("web")), "-force")
	})
	d.story("a misspelt service", func() {
		d.stops(`can no longer serve .*: check registered: service "wbe" is not registered`, withService("wbe"))
	})
	d.story("a wrong token", func() {
		for _, b := range d.systems {
			write(b, "/etc/wrong.token", unknownToken)
		}
		d.stops(`is not ready: .*ACL not found`, strings.Replace(goodSite, tokenFile, "/etc/wrong.token", 1))
	})
	d.story("a hook whose program is on no client", func() {
		d.stops(`cannot run the hook "start-database": .*/opt/site/promote.sh`,
			goodSite+"hook \"start-database\" {\non = [\"acquired\"]\ncommand = [\"/opt/site/promote.sh\", \"main\"]\n}\n")
	})
	d.story("a file that the clients lack", func() {
		d.stops(`has an agent that exits: .*/etc/none.pem`, goodSite, "-env=CONSUL_CACERT=/etc/none.pem")
	})
	d.story("a key that the clients' binary refuses", func() {
		for _, b := range d.systems {
			d.does(b, `printf '#!/bin/sh\necho future = true >>local/1-vip.hcl; exec /usr/bin/consul-vip "$@"' | install /dev/stdin /opt/older`)
		}
		d.stops(`has an agent that exits: .*1-vip.hcl:\d+:1: Error: `, goodSite, "-binary=/opt/older")
	})
	d.story("a binary that only one client has", func() {
		d.does(d.first, "install -D /usr/bin/consul-vip /opt/new/consul-vip")
		d.visited(func() {
			d.Regexp(`reverted, because h[23] cannot start the agent: .*/opt/new/consul-vip`, d.fails(goodSite, "-binary=/opt/new/consul-vip"))
		})
		d.allContend()
	})
	d.story("an eviction", func() {
		free := d.does(d.systems[2], `nomad node status -self -json | jq '.NodeResources.Memory.MemoryMB - 128 - 50'`)
		write(d.first, "filler.hcl", fmt.Sprintf(`job "filler" {
			constraint {
				attribute = "${node.unique.name}"
				value     = "h3"
			}
			task "sleep" {
				driver = "raw_exec"
				config {
					command = "sleep"
					args    = ["1h"]
				}
				resources { memory = %s }
			}
		}`, strings.TrimSpace(free)))
		d.does(d.first, "nomad job run -detach filler.hcl")
		d.AwaitWithin(2*scene.Soon, d.prints(d.systems[2], "pgrep -fx '.*sleep 1h'", ""))
		for range 10 { // a plan of one client would see h3 one time in three
			d.refuses(`would evict the job filler from h3`, goodSite, "-memory=256")
		}
		d.refuses(`3 of the clients would have no agent, for lack of memory`, goodSite, "-memory=100000000")
	})
}

// TestDeployWithACauseOutsideTheJob has faults that do no harm until an agent restarts.
func TestDeployWithACauseOutsideTheJob(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "default", goodSite)
	d.options += " -binary=/opt/consul-vip"
	onAll := func(commands string) {
		for _, b := range d.systems {
			d.does(b, commands)
		}
	}
	repairs := func(commands string) { // also before a story is tried again
		d.T.Helper()
		onAll(commands)
		d.AwaitWithin(2*scene.Soon, d.prints(d.first, d.operator+d.command(goodSite, "-dry-run"), ""))
		d.passes(d.changed(goodSite))
	}
	onAll("install /usr/bin/consul-vip /opt")
	d.passes(goodSite)

	d.story("an expired certificate", func() {
		dir := t.TempDir()
		expired := lab.Certificate{Cert: filepath.Join(dir, "client.pem"), Key: filepath.Join(dir, "client-key.pem")}
		d.NoError(d.certificates.Issue(expired, time.Now().Add(-time.Minute)))
		defer repairs("cp /etc/nomad-tls/client* /etc/consul-vip-tls")
		d.visited(func() {
			for _, b := range d.systems {
				write(b, "/etc/consul-vip-tls/client.pem", scene.ReadFile(t, expired.Cert))
				write(b, "/etc/consul-vip-tls/client-key.pem", scene.ReadFile(t, expired.Key))
			}
			d.Await(d.prints(d.first, d.operator+"! "+d.command(goodSite, "-dry-run"), "")) // Nomad checks every 5 s
			d.refuses(`h\d is not ready: its client certificate has expired.*cause lies outside the job`, d.changed(goodSite))
		})
	})
	d.story("an overwritten binary", func() {
		onAll(`printf '#!/bin/sh\necho consul-vip: it is broken >&2; exit 1' | install /dev/stdin /opt/new; mv /opt/new /opt/consul-vip`)
		defer repairs("install /usr/bin/consul-vip /opt/new; mv /opt/new /opt/consul-vip")
		const broken = `h\d has an agent that exits: it is broken`
		d.visited(func() {
			d.Len(d.replaces(func() {
				d.Regexp(`the cause may lie outside the job:\n`+broken, d.fails(d.changed(goodSite)))
			}), 1, "the hosts that the update has reached")
			d.refuses(broken+`.*cause lies outside the job`, d.changed(goodSite))
		})
	})
}

func TestDeployIsInterrupted(t *testing.T) {
	t.Parallel()
	d := newDeployedSite(t)
	// signals sends a signal as soon as a condition holds. The command may print to the file out.
	signals := func(signal, when, command string) string {
		return fmt.Sprintf(": >out; %s >out 2>&1 & until %s; do sleep 0.05; done; kill -%s $!; wait $!; code=$?; cat out; (exit $code)", command, when, signal)
	}
	for _, signal := range []string{"INT", "HUP"} {
		d.story(signal, func() {
			d.visited(func() {
				d.Regexp(`is back\nconsul-vip: the job is reverted, because the update was stopped by signal`,
					d.ends(1, signals(signal, "grep -q passed out", d.command(d.changed(goodSite)))))
			})
			d.Contains(d.passes(goodSite), "The job is unchanged.")
		})
	}

	const (
		killed    = 137
		takenBack = `An earlier update is unfinished.*\nh\d is back\n`
	)
	abandons := func(config string) {
		d.T.Helper()
		registered := fmt.Sprintf(`[ "$(nomad job inspect -t '{{.Version}}' consul-vip)" != %q ]`, strings.TrimSpace(d.version()))
		d.Len(d.replaces(func() {
			d.ends(killed, signals("KILL", registered, d.command(config)))
			d.Pass(20 * time.Second) // longer than the job's own stagger
		}), 1, "the hosts that the update has reached")
	}
	d.story("SIGKILL, and the same good file", func() {
		config := d.changed(goodSite)
		d.visited(func() {
			abandons(config)
			d.Len(d.replaces(func() { d.Regexp(allPass, d.passes(config)) }), 2, "the hosts that were left")
		})
	})
	d.story("SIGKILL, and the same bad file", func() {
		d.visited(func() {
			abandons(wrongPort)
			d.Regexp(takenBack+`Reverting .*`+refusedPort, d.fails(wrongPort))
		})
	})
	wrongToken := strings.Replace(goodSite, tokenFile, "/etc/none.token", 1)
	d.story("SIGKILL, and another bad file", func() {
		good := d.changed(goodSite)
		d.passes(good)
		d.visited(func() {
			abandons(wrongPort)
			d.fails(wrongToken)
		})
		d.Contains(d.passes(good), "The job is unchanged.", "the revert must skip the abandoned version")
	})
	d.story("SIGKILL, and the corrected file", func() {
		d.visited(func() {
			abandons(wrongToken)
			d.Regexp(takenBack+allPass, d.passes(d.changed(goodSite)))
		})
	})
	d.story("SIGKILL after an added address, and the next commit", func() {
		const added = "10.77.0.103"
		larger := goodSite + fmt.Sprintf("vip %q {}\n", added)
		abandons(larger)
		defer d.passes(goodSite, "-remove="+added) // also before the story is tried again
		d.visitedAt([]string{added}, func() { d.NotContains(d.passes(d.changed(larger)), "back") })
	})
	d.story("SIGKILL after a bad update with an added address, and a commit that removes another", func() {
		const added = "vip \"10.77.0.103\" {}\n"
		abandons(wrongPort + added)
		d.Regexp(takenBack+allPass+`(?s).*10.77.0.103`, d.passes(siteWith(`require = ["web"]`, siteAddresses[:2]...)+added, "-remove="+siteAddresses[2]))
	})
}

func TestDeployForTheFirstTime(t *testing.T) {
	t.Parallel()
	const namespace = "edge"
	site := siteWith(`require = ["web"]`, siteAddresses[0])
	d := newDeployment(t, namespace, site)
	d.refuses(`no client can run the agent: .*missing drivers`, site, "-image=consul-vip:1")

	out := d.fails(strings.Replace(site, "10.77.0.100", "10.78.0.100", 1))
	d.Regexp(`h1 had no agent before, and is not ready: no member can serve 10.78.0.100`, out)
	d.Contains(out, "no earlier version")
	d.Regexp(`10.77.0.100 has no fit owner: .*check web: .*connection refused`, d.fails(strings.Replace(site, "8080", "8081", 1)))
	d.Regexp(allPass+`h\d serves 10.77.0.100\n$`, d.passes(site))
	d.succeedsAsAdmin("consul-vip status")
	d.Equal(namespace, d.does(d.first, `nomad job inspect -namespace='*' -t '{{.Namespace}}' consul-vip | tr -d '\n'`))

	d.story("an added address that no host can take", func() {
		const ownerless = allPass + `h\d serves 10.77.0.100\n.*the job is updated, but 10.78.0.100 has no fit owner`
		mistyped := site + `vip "10.78.0.100" {}`
		d.visitedAt(siteAddresses[:1], func() {
			d.Regexp(ownerless, d.fails(mistyped))
			d.Regexp("The job is unchanged.\n"+ownerless, d.fails(mistyped))
			d.Regexp(`^- 10.78.0.100\n~ file .*\n`+allPass, d.passes(site))
		})
	})
	d.story("a job with a second group", func() {
		const second = `group "traefik" {\n task "proxy" {\n driver = "raw_exec"\n config {\n command = "sleep"\n args = ["1h"]\n }\n }\n }\n &`
		d.does(d.first, fmt.Sprintf(`consul-vip job %s vip.hcl | sed 's/^  group "consul-vip"/%s/' | nomad job run -detach -`, d.options, second))
		d.refuses(`has the group traefik`, d.changed(site))
		d.refuses(`has the group traefik`, d.changed(site), "-force")
	})
}

func TestDeployBesideTrouble(t *testing.T) {
	t.Parallel()
	dead := "check \"dead\" { tcp = \"127.0.0.1:1\" }\nvip \"10.77.0.101\" { require = [\"dead\"] }\n"
	site := siteWith(`require = ["web"]`, siteAddresses[0])
	d := newDeployment(t, "default", site)
	h1, h2, h3 := d.systems[0], d.systems[1], d.systems[2]
	d.options += " -binary=/opt/consul-vip"
	installs := func(b *scene.System) { d.does(b, "install /usr/bin/consul-vip /opt") }

	installs(h1)
	installs(h2)
	d.story("a client that never had the binary", func() {
		const named = `Warning: h3 had no agent before, and cannot start the agent: .*/opt/consul-vip`
		d.Regexp(named, d.passes(site))
		site = d.changed(site)
		d.passesUnnoticed(named, site)
		installs(h3)
		d.passesUnnoticed(`h3 has passed`, site)
	})
	d.story("a service that was dead before", func() {
		site += dead
		d.Contains(d.fails(site), "10.77.0.101 has no fit owner")
		d.passesUnnoticed(allPass+`(?s).*Warning: 10.77.0.101 had no fit owner before`, d.changed(site))
		site = strings.Replace(site, dead, "", 1)
		d.passesUnnoticed(allPass, site, "-remove=10.77.0.101")
	})
	d.story("a check that fails on the replicas", func() {
		d.succeedsAsAdmin("consul-vip move 10.77.0.100 -to=h1")
		write(h1, "/etc/primary", "")
		primary := siteWith(`require = ["primary"]`, siteAddresses[0]) + `check "primary" { command = ["/usr/bin/test", "-e", "/etc/primary"] }`
		d.Regexp(`h[23] can no longer serve .*\n.* run the command again.\n.* replicas, add -force`, d.fails(primary))
		d.passesUnnoticed(`(?s)(Warning: h[23] can no longer serve .*){2}h1 serves`, primary, "-force")
		d.passesUnnoticed(allPass, site)
	})
	d.story("a narrower constraint", func() {
		const narrower = "'-constraint=node.unique.name!=h1'"
		d.refuses(`h1 would lose its agent.*add -force`, site, narrower)
		d.passesUnnoticed(`- agent on h1\n(?s).*Warning: h1 would lose its agent.*h[23] serves`, site, narrower, "-force")
		d.Await(d.prints(h1, "! pgrep -f '^/opt/consul-vip agent'", ""))
		d.passesUnnoticed(`\+ agent on h1\n(?s).*h1 has passed`, site, "'-drop=node.unique.name!=h1'")
	})
	d.story("an ineligible client, and a drained one", func() {
		d.does(h2, "nomad node eligibility -self -disable")
		d.refuses(`h2 is ineligible in Nomad`, d.changed(site))
		d.does(h2, "nomad node drain -self -enable -yes")
		d.succeedsAsAdmin("consul-vip drain -node=h3")
		d.passesUnnoticed(`(h[13] has passed\n){2}h1 serves`, d.changed(site))
		d.does(h2, "nomad node drain -self -disable -yes")
		d.succeedsAsAdmin("consul-vip undrain -node=h3")
		d.allContend()
	})
	d.story("a host that is off", func() {
		d.succeedsAsAdmin("consul-vip move 10.77.0.100 -to=h1")
		off := d.systemOf(d.ByRole("follower")[1]) // never h1, which has Nomad's server
		d.UseServerBut(off.Host)
		d.cutsPower(off)
		d.passesUnnoticed(`(h\d has passed\n){2}Warning: `+off.Host.Name+` is not connected`, d.changed(site))
	})
}

// passesUnnoticed requires that an update passes with this output, and costs the visitors of the first address no request.
func (d *deployment) passesUnnoticed(want, config string, flags ...string) {
	d.T.Helper()
	d.visitedAt(siteAddresses[:1], func() { d.Regexp(want, d.passes(config, flags...)) })
}

// TestDeployWithAPool also has a group with on_outage = "failover".
func TestDeployWithAPool(t *testing.T) {
	t.Parallel()
	const pool = `pool "teams" {
  addresses = ["10.77.0.102-10.77.0.110"]
  services  = ["shop", "blog"]
}
group "front" {
  require   = ["web"]
  on_outage = "failover"
  vip "10.77.0.100" {}
  vip "10.77.0.101" {}
}
`
	site := siteChecks + pool
	d := newDeployment(t, "default", site)
	for _, h := range d.Servers {
		for name, address := range map[string]string{"shop": "10.77.0.102", "blog": "10.77.0.103"} {
			d.NoError(d.Cluster.Of(h).API.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: name, Tags: []string{scene.AddressTag(address)}}))
		}
	}
	d.Regexp(`(?s)\+ 10.77.0.102-10.77.0.110 in a pool.* serves .*10.77.0.102`, d.passes(site))

	d.story("a good update", func() {
		d.visitedAt(siteAddresses, func() { d.Regexp(allPass+`(?s).*10.77.0.103`, d.passes(d.changed(site))) })
	})
	d.story("a served address would leave the pool", func() {
		d.refuses(`lacks 10.77.0.102\.`, strings.Replace(site, "10.77.0.102-", "10.77.0.103-", 1))
		d.refuses(`lacks 10.77.0.102\.`, strings.Replace(site, `"shop"`, `"shpo"`, 1))
	})
	d.story("a pool that requires a wrong port", func() {
		bad := strings.Replace(site, "  services", "  require = [\"wrong\"]\n  services", 1) + `check "wrong" { http = "http://127.0.0.1:8081/" }`
		d.visitedAt(siteAddresses, func() {
			d.Len(d.replaces(func() { d.Regexp(`reverted, because h\d can no longer serve 10.77.0.102: check wrong`, d.fails(bad)) }), 1)
		})
	})
	d.story("a wrong token", func() {
		d.visitedAt(siteAddresses, func() {
			d.Len(d.replaces(func() { d.fails(strings.Replace(site, tokenFile, "/etc/none.token", 1)) }), 1)
		})
	})
	d.story("a team stops its job", func() {
		before := d.version()
		stopped := make(chan error, 1)
		go func() {
			for d.version() == before && lab.Sleep(t.Context(), 50*time.Millisecond) == nil {
			}
			var errs []error
			for _, h := range d.Servers {
				errs = append(errs, d.Cluster.Of(h).API.Agent().ServiceDeregister("blog"))
			}
			stopped <- errors.Join(errs...)
		}()
		d.visitedAt(siteAddresses, func() { d.Regexp(allPass, d.passes(d.changed(site))) })
		d.NoError(<-stopped)
	})
}
