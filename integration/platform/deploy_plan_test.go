package platform

// What deploy shows and refuses before it changes anything.

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const logsRelease = "hook \"log\" {\non = [\"released\"]\ncommand = [\"/bin/sh\", \"-c\", \"echo $CONSUL_VIP_HOOK_ADDRESS >>/run/released\"]\n}\n"

func TestDeployRefusesLosses(t *testing.T) {
	t.Parallel()
	const (
		secret = "s3cret"
		placed = "-constraint=node.unique.name=h1 -constraint=node.unique.name=h2 -env=SITE=" + secret
		usual  = placed + " -memory=256 hooks.hcl"
	)
	site := siteWith(`require = ["web"]`, siteAddresses[:2]...)
	d := newDeployment(t, "default", site)
	write(d.first, "hooks.hcl", logsRelease)
	d.Contains(d.passes(site, usual), "+ agent on h1, h2\n")

	d.story("what is no loss", func() {
		write(d.first, "renamed.hcl", logsRelease)
		out := d.passes(site, "-dry-run", placed, "-memory=64", "renamed.hcl")
		d.Contains(out, "- file hooks.hcl: +0 -4 lines\n+ file renamed.hcl: +4 -0 lines\n~ option -memory: 256 -> 64\n")
	})
	d.story("the lines of a file", func() {
		edited := strings.Replace(site, "require = [\"web\"]", "# token = "+secret, 1)
		const counted = "No address comes or goes.\n~ file vip.hcl: +1 -1 lines\n"
		d.Contains(d.passes(edited, "-dry-run", usual), counted+"Nothing has changed")
		d.Contains(d.passes(edited, "-dry-run", "-diff", usual), counted+"    - require = [\"web\"]\n    + # token = ******\nNothing has changed")
	})
	d.story("an address that no agent serves", func() {
		d.succeedsAsAdmin("consul-vip release -hold 10.77.0.101")
		without := siteWith(`require = ["web"]`, siteAddresses[0])
		d.refuses(`lacks 10.77.0.101`, without, usual)
		out := d.ends(1, asManager+"consul lock -child-exit-code consul-vip/10.77.0.101 '"+d.command(without, usual)+"' || (exit 1)")
		d.Regexp(`(?s)- 10.77.0.101, which another program serves.*lacks 10.77.0.101`, out)
		d.succeedsAsAdmin("consul-vip unpin 10.77.0.101")
	})
	d.story("a job in another namespace", func() {
		d.does(d.first, "nomad namespace apply shop")
		for _, dryRun := range []string{"", "-dry-run"} {
			d.Regexp(`(?s)refused.*an agent already runs on h1, h2\.`,
				d.ends(1, "NOMAD_NAMESPACE=shop NOMAD_TOKEN="+scene.ManagementToken+" "+d.command(siteWith(`require = ["web"]`, "10.77.0.109"), dryRun)))
		}
		d.Contains(d.does(d.first, "nomad job status -namespace=shop"), "No running jobs")
	})
	d.story("the usual options are forgotten", func() {
		write(d.first, "vip.hcl", site)
		const edits = `s/^      kill_timeout .*/kill_timeout = "29s"/; s/^  priority = 90/priority = 95/`
		d.does(d.first, fmt.Sprintf("consul-vip job %s %s vip.hcl | sed '%s' | nomad job run -detach -", d.options, usual, edits))
		d.Await(d.prints(d.first, d.operator+"! "+d.command(site, "-dry-run", usual)+" 2>&1", "lacks the edit of job.Priority"))

		d.refuses(`lacks the file hooks.hcl`, site, "-force")
		out := d.fails(site)
		d.NotContains(out, secret)
		d.Contains(out, "+ agent on h3\n")
		d.Contains(out, "Repeat -constraint=node.unique.name=h1 -constraint=node.unique.name=h2.")
		drops := regexp.MustCompile(`-drop=\S+`).FindAllString(out, -1)
		d.Equal("-drop=hooks.hcl -drop=SITE -drop=node.unique.name -drop=memory -drop=job.Priority -drop=task.KillTimeout", strings.Join(drops, " "))
		d.refuses(`lacks the file hooks.hcl`, site, drops[1:]...)
		d.Regexp(allPass, d.passes(site, drops...))
		d.Contains(d.passes(site, append(drops, "-dry-run")...), "No address comes or goes.\nNothing has changed")
	})
	d.story("a purge", func() {
		d.Regexp(allPass, d.ends(0, "nomad job stop -purge -detach consul-vip\n"+d.command(site)))
	})
}

func TestDeployAcceptsFrozenJobs(t *testing.T) {
	t.Parallel()
	const frozen = "../../internal/compat/testdata/jobs"
	r := bootForGuide(t, lab.ClusterConfig{})
	r.preparesClients("")
	r.page.blocks = nil // TestNomadGuide follows the rest
	first := r.systems[0]
	r.nomadIsReady(first)
	r.does(first, "nomad node status -quiet | xargs -n 1 nomad node eligibility -disable") // the jobs need not run
	for _, name := range []string{"vip.hcl", "hooks.hcl"} {
		write(first, name, scene.ReadFile(t, frozen, name))
	}
	for command := range strings.Lines(scene.ReadFile(t, frozen, "commands")) {
		name, options, _ := strings.Cut(strings.TrimSpace(command), " ")
		jobs, err := filepath.Glob(filepath.Join(frozen, "*", name+".nomad.hcl"))
		r.NoError(err)
		r.NotEmpty(jobs)
		for _, job := range jobs {
			write(first, "frozen.hcl", scene.ReadFile(t, job))
			r.does(first, `nomad job run -detach frozen.hcl
				nomad job inspect -t '{"JobID": "consul-vip", "JobVersion": {{.Version}}, "Stable": true}' consul-vip | nomad operator api -X POST /v1/job/consul-vip/stable`)
			// -force allows no loss, but that no client is eligible.
			r.Regexp(`(?m)^No address comes or goes.\n(\+ .*\n|~ version.*\n)*(Nothing|Warning)`, r.does(first, asManager+"consul-vip deploy -dry-run -force "+options), job)
			r.Contains(r.does(first, asManager+"! consul-vip deploy -dry-run -force -vip=10.77.0.101 2>&1"), "lacks 10.77.0.100", job)
		}
	}
}

// TestDeployGuideGoesBack follows the guide's ways to remove an address and to undo an update.
func TestDeployGuideGoesBack(t *testing.T) {
	t.Parallel()
	one, two := siteWith(`require = ["web"]`, siteAddresses[0]), siteWith(`require = ["web"]`, siteAddresses[:2]...)
	d := newDeployment(t, "default", two)
	// released returns the addresses for which the hook has run since the last call. Hosts that agree count once, because a host
	// with the old job can take a removed address over, and then releases it too.
	released := func() (addresses string) {
		for _, b := range d.systems {
			if ofHost := d.does(b, "touch /run/released; cat /run/released; rm /run/released"); ofHost != addresses {
				addresses += ofHost
			}
		}
		return addresses
	}
	removal := codeBlocks(t, nomadGuide+"#Remove an address")[0]
	heldFirst := codeBlocks(t, "reference/nomad.md#Hooks of a removed address")[0]
	write(d.first, "hooks.hcl", logsRelease)
	for _, tt := range []struct {
		name, from, file string // file is a further one of the first job
		block            codeBlock
		to, released     string
	}{
		{"a hook without vips", two + logsRelease, "", removal, one + logsRelease, "10.77.0.101\n"},
		{"a hook whose vips name the address", two + strings.Replace(logsRelease, "\n", "\nvips = [\"10.77.0.101\"]\n", 1), "", heldFirst, one, "10.77.0.101\n"},
		{"the way back", two, "hooks.hcl", codeBlocks(t, nomadGuide+"#Go back")[0], one, ""},
	} {
		d.story(tt.name, func() {
			d.passes(tt.from, tt.file)
			d.refuses(`-remove=10.77.0.101`, tt.to)
			released()
			commands := strings.Replace(tt.block.text, "consul-vip deploy", "consul-vip deploy "+d.options, 1)
			d.visitedAt(siteAddresses[:1], func() { d.Regexp(allPass, d.ends(0, "(set -e\n"+commands+")")) })
			d.NotContains(d.does(d.first, asManager+"consul-vip status; consul kv export consul-vip/ | jq -r '.[].key'"), "10.77.0.101")
			d.Equal(tt.released, released(), "the addresses for which the hook has run")
		})
	}
}

func TestDeployAfterSystemd(t *testing.T) {
	t.Parallel()
	site := siteWith(`require = ["web"]`, siteAddresses[0])
	d := newDeployment(t, "default", site)
	for _, b := range d.systems {
		write(b, "/etc/consul-vip/vip.hcl", site)
		write(b, "/etc/default/consul-vip", strings.Join(regexp.MustCompile(`CONSUL_\S+`).FindAllString(d.options, -1), "\n"))
		write(b, "/etc/systemd/system/consul-vip.service.d/root.conf", "[Service]\nDynamicUser=no\n") // for the token and the key
		d.does(b, "systemctl daemon-reload; systemctl start consul-vip")
	}
	d.allContend()
	d.refuses(`an agent already runs on h1, h2, h3`, site)
	d.story("the forced run", func() {
		d.visitedAt(siteAddresses[:1], func() {
			d.Regexp(`(?s)has an agent that exits: .*already running.*the job is updated, but no client has passed`, d.fails(site, "-force"))
		})
	})
	for _, b := range d.systems {
		d.does(b, "systemctl disable --now consul-vip")
	}
	d.Regexp(allPass+`h\d serves`, d.passes(site))
}
