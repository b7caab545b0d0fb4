package platform

import (
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestQuickStart runs the README's commands as they are printed. Between Nomad and systemd, the owner is drained for a shutdown.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	r := bootRecipe(t, openPage(t, "../README.md#Quick start"), lab.ClusterConfig{})
	first := r.systems[0]
	r.env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin"}
	for _, b := range r.systems { // make install leaves only /usr/local/bin/consul-vip
		r.does(b, "umount /usr/bin/consul-vip; rm /usr/bin/consul-vip")
	}
	r.startsNomad("plugin \"raw_exec\" {\n  config { enabled = true }\n}\n")
	r.nomadIsReady(first)

	r.runs("chmod 700", r.systems...)
	r.NotContains(r.does(first, "exec 2>&1\n"+r.page.next("echo 'vip")), "Warning")
	read := r.page.next("consul kv get")
	r.Await(r.prints(first, read, `(?s)Session +\w{8}-.*Value +\{"state":"held","node":"`+r.allContend().Name+`","interface":"eth0"`))
	r.doctorSeesTheJob(first)
	for _, h := range r.Servers {
		r.NotContains(r.tasks().read(h), `"fix":`, "a warning about the setup")
	}
	r.takesByHand(first, strings.Split(strings.TrimSpace(r.page.next("consul-vip release -hold")), "\n"))

	owner, began := r.allContend(), time.Now()
	back := r.follows("guides/operating.md#Reboot a host")
	r.page.blocks = r.page.blocks[1:2] // TestRecipeHAProxy runs the others
	r.tasks().handsOver(owner, "stopped by signal", func() {
		r.runs("nomad node drain", r.systemOf(owner))
		r.Holds(r.tasks().logs(owner, began, "lock transferred", "stopped by signal")) // the host may go down now
	})
	back()
	r.Await(r.prints(first, "consul-vip history", `stopped by signal: interrupt, from Nomad: .*node drain`))

	r.does(first, "nomad job stop -detach consul-vip")
	r.Await(r.Addresses.Unbound())
	r.Await(r.prints(first, "! pgrep -x consul-vip", ""))
	r.Await(r.prints(first, read, `Session +-\n`))
	r.Await(r.prints(first, "! consul-vip doctor", `problem +owners .*no agent contends`))
	r.runs("install -D", first)
	r.Await(r.OwnedBy(first.Host))
}

// doctorSeesTheJob runs doctor beside the job's agent: without a file, with the job's file, and with a changed one.
func (r *recipe) doctorSeesTheJob(b *scene.System) {
	r.T.Helper()
	const same = `(?s)ok +configuration +valid in Nomad's allocation.*ok +reload +the running agent has the same settings`
	r.Await(r.prints(b, "consul-vip doctor", same))
	r.Await(r.prints(b, "consul-vip doctor -config=vip.hcl", same))
	write(b, "changed.hcl", `vip "10.77.0.100" { priority = 5 }`)
	r.Regexp(`differ in priority\n.*\n +fix: print and run the job again`, r.does(b, "! consul-vip doctor -config=changed.hcl"))
}

// takesByHand runs the two commands by which an operator borrows the address, and ends the second as by Ctrl-C.
func (r *recipe) takesByHand(b *scene.System, commands []string) {
	r.T.Helper()
	r.Len(commands, 2)
	r.does(b, commands[0])
	r.Await(r.Addresses.Unbound())
	b.Does("systemd-run", "--unit=terminal", "--property=KillSignal=SIGINT", "bash", "-c", commands[1])
	r.Await(r.ServesAll(b.Host))
	r.Await(r.prints(b, "consul-vip status || true", `10.77.0.100 +foreign`))
	b.Does("systemctl", "stop", "terminal")
}
