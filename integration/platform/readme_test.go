package platform

import (
	"slices"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const readme = "../README.md"

// TestQuickStart runs the README's commands as they are printed, and compares the output that it shows. Between Nomad and
// systemd, the owner is drained for a shutdown.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	r := bootRecipe(t, openPage(t, readme+"#Quick start"), lab.ClusterConfig{})
	first := r.systems[0]
	r.env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin"}
	for _, b := range r.systems { // make install leaves only /usr/local/bin/consul-vip
		r.does(b, "umount /usr/bin/consul-vip; rm /usr/bin/consul-vip")
	}
	r.startsNomad(rawExec)
	r.nomadIsReady(first)

	for _, b := range r.systems { // a prerequisite
		r.does(b, "chmod 700 /opt/nomad/data")
	}
	r.NotContains(r.does(first, "exec 2>&1\n"+r.page.next("echo 'vip")), "Warning")
	r.shows(r.page.transcript("consul-vip status"), first)
	r.allContend()
	r.doctorSeesTheJob(first)
	for _, h := range r.Servers {
		r.NotContains(r.tasks().read(h), `"fix":`, "a warning about the setup")
	}
	r.usesTheLock(first)

	// The test goes on to need Consul's leader, and Nomad's server on the first host.
	victim := r.ByRole("follower")[1]
	r.allContend()
	r.movesTo(victim)
	r.OwnerHeard()
	r.cutsPower(r.systemOf(victim))
	r.shows(r.page.transcript("consul-vip status"), first)

	owner, began := r.TakenOver(victim), time.Now()
	r.tasks().handsOver(owner, "stopped by signal", func() {
		r.does(r.systemOf(owner), "nomad node drain -self -enable -yes")
		r.Holds(r.tasks().logs(owner, began, "lock transferred", "stopped by signal")) // the host may go down now
	})
	r.Await(r.prints(first, "consul-vip history", `stopped by signal: interrupt, from Nomad: .*node drain`))

	r.does(first, "nomad job stop -detach consul-vip")
	r.Await(r.Addresses.Unbound())
	r.Await(r.prints(first, "! pgrep -x consul-vip", ""))
	r.Await(r.prints(first, "consul kv get -detailed consul-vip/10.77.0.100/.lock", `Session +-\n`))
	r.Await(r.prints(first, "! consul-vip doctor", `problem +owners .*no agent contends`))
	r.follows(readme + "#Without Nomad")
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
	r.Regexp(`differ in priority\n.*either may be the old one.*\n +fix: only if .* newer one, print and run the job again`, r.does(b, "! consul-vip doctor -config=changed.hcl"))
}

// usesTheLock reads the owner with Consul's command line. Then it borrows the address, and gives it back as by Ctrl-C.
func (r *recipe) usesTheLock(b *scene.System) {
	r.T.Helper()
	defer r.follows(readme + "#An ordinary Consul lock")()
	read := r.page.transcript("consul kv get")
	r.shows(read, b)
	r.Await(r.prints(b, read[0].command, `"node":"`+r.Owner().Name+`"`))

	r.borrows(b, r.page.next("consul-vip release -hold"))
	r.page.next("pkill") // TestFailedLockBringsTheAddressBack runs it
}

// closesTheTerminal serves the address with the README's commands in a terminal, and closes that. The host goes on serving
// until the command end.
func (r *recipe) closesTheTerminal(b *scene.System, commands, end string) {
	r.T.Helper()
	write(b, "/root/typed", commands)
	// script is the terminal of an interactive shell. Its end must end no other process, except by the hangup.
	b.Does(slices.Concat([]string{"systemd-run", "--unit=window", "--collect", "--property=KillMode=process", "--property=KillSignal=SIGKILL", "env"},
		r.env, []string{"script", "--quiet", "--command=exec bash --rcfile /root/typed", "/dev/null"})...)
	foreign := r.prints(b, "consul-vip status || true", `10.77.0.100 +foreign`)
	r.Await(foreign)
	r.Await(r.ServesAll(b.Host))
	b.Does("systemctl", "stop", "window")
	r.Pass(2 * scene.Calm)
	r.Holds(foreign)
	r.Holds(r.prints(b, "pgrep -f '^consul-vip announce'", ""))
	r.Holds(r.ServesAll(b.Host))
	r.does(b, end)
	r.Owner()
}

// borrows serves the address with the README's commands, and gives it back as by Ctrl-C.
func (r *recipe) borrows(b *scene.System, commands string) {
	r.T.Helper()
	interrupt := r.inForeground(b, commands)
	r.Await(r.prints(b, "consul-vip status || true", `10.77.0.100 +foreign`))
	r.Await(r.ServesAll(b.Host))
	interrupt()
	r.Owner()
}

// TestFailedLockBringsTheAddressBack runs the README's consul lock with a token that may move addresses, but may not create a session.
// Then it runs the same with a token that may.
func TestFailedLockBringsTheAddressBack(t *testing.T) {
	t.Parallel()
	r := bootRecipe(t, openPage(t, readme+"#An ordinary Consul lock"), lab.ClusterConfig{Token: scene.ManagementToken})
	r.page.next("$ consul kv get") // TestQuickStart runs it
	commands, end := r.page.next("consul-vip release -hold"), r.page.next("pkill")
	r.startsAgentsWithTokens(`vip "10.77.0.100" {}`)
	b := r.standbyOf(r.allContend())

	_, token := (&scene.Access{Scene: r.Scene}).Grant(scene.Example(t, "status-policy.hcl") + `
key_prefix "consul-vip/" { policy = "write" }
agent_prefix "" { policy = "read" }`)
	r.env = []string{"CONSUL_HTTP_TOKEN=" + token.SecretID}
	r.Regexp(`(?s)no node takes it.*failed to create session.*Permission denied.*no longer pinned`, r.does(b, "exec 2>&1\n"+commands))
	r.Owner()

	r.env = []string{"CONSUL_HTTP_TOKEN_FILE=" + tokenFile}
	r.borrows(b, commands)
	r.closesTheTerminal(b, commands, end)
}
