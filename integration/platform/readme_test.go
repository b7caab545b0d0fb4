package platform

import (
	"context"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestQuickStart runs the README's commands as they are printed. Between Nomad and systemd, the owner is shut down.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	r := bootRecipe(t, openPage(t, "../README.md#Quick start"), lab.ClusterConfig{})
	first := r.systems[0]
	r.startsNomad("plugin \"raw_exec\" {\n  config { enabled = true }\n}\n")
	r.nomadIsReady(first)

	r.runs("echo 'vips", first)
	r.sees("consul kv get", `^\{"state":"held","node":"`+r.allContend().Name+`","interface":"eth0"`, first)
	r.takesByHand(first, strings.Split(strings.TrimSpace(r.page.next("consul-vip release -hold")), "\n"))

	if r.allContend() == first.Host { // which has Nomad's server
		r.does(first, "consul-vip release 10.77.0.100")
	}
	owner := r.TakenOver(first.Host)
	r.RestartClient()
	r.Await(r.OwnedBy(owner))
	_, _ = r.systemOf(owner).Run(context.Background(), "systemctl", "poweroff", "--no-block") // which may end this command
	r.TakenOver(owner)
	r.Contains(r.Store.Printed(first.Host), "stopped by signal: terminated", "a shutdown is a handover")
	r.Traffic.NoLongGap()

	r.does(first, "nomad job stop -detach consul-vip")
	r.Await(r.Addresses.Unbound())
	r.Await(r.prints(first, "! pgrep -x consul-vip", ""))
	r.runs("mkdir -p /etc/consul-vip", first)
	r.Await(r.OwnedBy(first.Host))
}

// takesByHand runs the three commands by which an operator borrows the address, and ends the second as by Ctrl-C.
func (r *recipe) takesByHand(b *scene.System, commands []string) {
	r.T.Helper()
	r.Len(commands, 3)
	r.does(b, commands[0])
	r.Await(r.Addresses.Unbound())
	b.Does("systemd-run", "--unit=terminal", "--property=KillSignal=SIGINT", "bash", "-c", commands[1])
	r.Await(r.ServesAll(b.Host))
	r.Await(r.prints(b, "consul-vip status || true", `10.77.0.100 +foreign`))
	b.Does("systemctl", "stop", "terminal")
	r.Await(r.Addresses.Unbound())
	r.does(b, commands[2])
}
