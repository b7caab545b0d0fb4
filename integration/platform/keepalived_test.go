package platform

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const keepalivedGuide = "guides/keepalived.md"

const keepalivedJob = `job "keepalived" {
  type = "system"
  group "keepalived" {
    task "keepalived" {
      driver = "raw_exec"
      config {
        command = "/usr/sbin/keepalived"
        args    = ["--dont-fork", "--log-console"]
      }
      resources { memory = 32 }
    }
  }
}
`

// keepalivedScripts track a unit and log each promotion. Both need what keepalived gives them.
const keepalivedScripts = `vrrp_script web {
  script "/usr/local/bin/web-runs"
}
vrrp_instance WEB {
  track_script {
    web
  }
  notify_master "/bin/sh -c 'echo master >>/var/log/promotions'"
`

// TestMigrationUnderSystemd follows the guide from Debian's keepalived to consul-vip, and back.
func TestMigrationUnderSystemd(t *testing.T) {
	t.Parallel()
	r := bootRecipe(t, openPage(t, keepalivedGuide+"#Migrate under systemd"), lab.ClusterConfig{Hosts: 2, ClientAgents: true})
	h1, h2 := r.systems[0], r.systems[1]
	r.configuresKeepalived(strings.Replace(keepalivedConfig, "vrrp_instance WEB {\n", keepalivedScripts, 1))
	for _, b := range r.systems {
		write(b, "/etc/systemd/system/web.service", idleUnit)
		write(b, "/usr/local/bin/web-runs", "#!/bin/sh\nsystemctl is-active web\n")
		r.does(b, "chmod 744 /usr/local/bin/web-runs; systemctl start web; systemctl enable --now keepalived")
		note := r.does(b, "consul-vip import -strict /etc/keepalived/keepalived.conf 2>&1 >/etc/consul-vip/vip.hcl")
		r.does(b, note[strings.LastIndex(note, "\n  "):])
		r.Holds(shows(b, "ActiveState", "inactive"))
		r.Await(r.ServesAll(h1.Host))
	}
	r.RestartClient()
	r.runs("systemctl enable --now consul-vip", h1, h2)
	r.waitsFor(h1)
	r.sees("consul-vip status -local", `(?m)^10.77.0.100\b.* yes\b`, h1, h2)
	r.runs("systemctl disable --now keepalived", h2, h1)
	r.Await(r.OwnedBy(h1.Host))
	r.hasMigrated()
	r.does(h2, "rm -f /var/log/promotions")
	r.does(h1, "systemctl stop web")
	r.Await(r.OwnedBy(h2.Host))
	r.Await(r.prints(h2, "cat /var/log/promotions", "^master\n$"))
	r.does(h1, "systemctl start web")
	for _, b := range r.systems {
		r.Equal("NRestarts=0\n", b.Does("systemctl", "show", "--property=NRestarts", scene.Unit), "on %s", b.Host.Name)
	}

	r.does(h2, "systemctl disable --now consul-vip")
	r.runs("systemctl disable --now consul-vip", h1)
	r.isBackOn(h1)
}

// TestMigrationUnderNomad does the same with keepalived as a system job.
func TestMigrationUnderNomad(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	r := bootRecipe(t, openPage(t, keepalivedGuide+"#Migrate under Nomad"), lab.ClusterConfig{})
	h1 := r.systems[0]
	r.configuresKeepalived(keepalivedConfig)
	r.startsNomad("plugin \"raw_exec\" {\n  config { enabled = true }\n}\n")
	r.nomadIsReady(h1)
	write(h1, "keepalived.nomad.hcl", keepalivedJob)
	r.does(h1, "nomad job run keepalived.nomad.hcl; consul-vip import /etc/keepalived/keepalived.conf | grep -v priority >vip.hcl")
	r.AwaitWithin(2*scene.Soon, r.ServesAll(h1.Host))
	r.RestartClient()
	began := time.Now()
	r.runs("consul-vip job", h1)
	r.waitsFor(h1)
	r.runs("nomad job stop", h1)
	r.allContend()
	r.hasMigrated()

	ended := time.Now()
	// When keepalived starts on all hosts at once, it may have two masters for a moment.
	r.Excused = func(d lab.Double) bool { return d.At.Before(began) || d.At.After(ended) }
	r.runs("nomad job stop -detach consul-vip", h1)
	r.isBackOn(h1)
}

// configuresKeepalived makes the first host keepalived's master. The format takes the priority.
func (r *recipe) configuresKeepalived(format string) {
	r.T.Helper()
	for i, b := range r.systems {
		write(b, "/etc/keepalived/keepalived.conf", fmt.Sprintf(format, 200-50*i))
	}
}

// waitsFor waits until all agents run, the commands name keepalived's master, and the back-off is longer than a gap may be.
func (r *recipe) waitsFor(master *scene.System) {
	r.T.Helper()
	awaited := "the agents wait for keepalived or another program on " + master.Host.Name
	for _, h := range r.Servers {
		r.AwaitWithin(2*scene.Soon, r.prints(master, "consul-vip members", `(?m)^`+h.Name+` +alive`))
	}
	r.Await(r.prints(r.systems[1], "! consul-vip doctor", awaited))
	r.AwaitWithin(2*scene.Soon, r.prints(master, "! consul-vip status 2>&1", `(?s)back off for (8|16|32|1m0)s.*`+awaited))
}

// isBackOn waits until keepalived serves again. How long that takes is up to keepalived and its supervisor.
func (r *recipe) isBackOn(master *scene.System) {
	r.T.Helper()
	r.AwaitWithin(2*scene.Soon, r.prints(master, "ip address show permanent", "10.77.0.100/"))
	r.Await(r.ServesAll(master.Host))
	r.T.Log("the way back: pings", r.Pinger.Report())
}

// hasMigrated requires that the client has not had to wait for the back-off.
func (r *recipe) hasMigrated() {
	r.T.Helper()
	r.serving(nil)
	r.T.Log("the migration: pings", r.Pinger.Report())
	r.Traffic.NoLongGap()
	r.RestartClient()
	r.serving(nil)
}
