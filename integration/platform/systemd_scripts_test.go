package platform

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	dropIns  = "/etc/systemd/system/" + scene.Unit + ".d/"
	idleUnit = "[Service]\nExecStart=/bin/sleep infinity\n"
	// tag is a setting of the host's network that has no effect.
	tag = "net.ipv4.conf.lo.tag"
)

// ordinaryChecks are the commands of checks that work under keepalived.
var ordinaryChecks = map[string]string{
	"is-active": `"systemctl", "is-active", "web"`,
	"pidof":     `"pidof", "systemd-journald"`,
	"mode-744":  `"/usr/local/bin/mode-744"`,
	"flag":      `"test", "!", "-e", "/tmp/maintenance"`,
}

// ordinaryHooks are such scripts of hooks, each with a command that succeeds once the hook has acted.
var ordinaryHooks = map[string]struct{ script, acted string }{
	"restart": {"systemctl restart cache", "systemctl is-active cache"},
	"log":     {"echo promoted >>/var/log/promote.log; true", "runuser -u nobody -- grep promoted /var/log/promote.log"},
	"sysctl":  {"sysctl -w " + tag + "=7", "sysctl -n " + tag + " | grep -x 7"},
	"daemon":  {"start-stop-daemon --start --oknodo --background --make-pidfile --pidfile /run/daemon.pid --exec /bin/sleep -- infinity", "pgrep -F /run/daemon.pid"},
	"user":    {"runuser -u nobody -- touch /tmp/by-nobody", "stat -c %U /tmp/by-nobody | grep -x nobody"},
}

// TestScripts runs scripts of keepalived's users in the unit's sandbox, and with the drop-in that removes it. The owner gets and
// loses that drop-in while it serves.
func TestScripts(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	scene.Tries(t, runsScripts)
}

func runsScripts(t *testing.T) {
	s := scene.New(t)
	r := &recipe{Scene: s, page: openPage(t, "guides/systemd.md#Checks and hooks")}
	// Whether D-Bus answers the unit's user depends on the machine's modules for user names, so is-active is not listed.
	confined := map[string]bool{"pidof": true, "mode-744": false, "flag": true}
	free := map[string]bool{"is-active": true, "pidof": true, "mode-744": true, "flag": true}

	owner := r.bootWithScripts(s.Servers[0])
	s.Await(s.OwnedBy(owner.Host))
	standby := r.bootWithScripts(s.Servers[1])
	s.Await(s.Store.MemberOn(standby.Host))
	s.Await(checksAre(owner, confined))
	for name, hook := range ordinaryHooks {
		s.Await(r.prints(owner, "journalctl --unit="+scene.Unit, "event=acquired.*hook="+name))
		r.does(owner, "if "+hook.acted+"; then echo the hook "+name+" has acted; exit 1; fi")
	}
	found := doctor(owner)
	install := s.CLI.Found(found, "sandbox", "skipped").Fix
	s.Contains(s.CLI.Found(found, "checks", "problem").Fix, install)

	s.RestartClient()
	s.Await(s.OwnedBy(owner.Host))
	stays := r.staysOn(owner)
	stays(install)
	s.Await(checksAre(owner, map[string]bool{"flag": false}))
	owner.Does("rm", "/tmp/maintenance")
	s.Await(checksAre(owner, free))
	for _, hook := range ordinaryHooks {
		s.Await(r.prints(owner, hook.acted, ""))
	}
	s.CLI.Found(doctor(owner), "sandbox", "ok")

	daemon := owner.Does("pgrep", "-F", "/run/daemon.pid")
	stays("systemctl restart consul-vip")
	s.Equal(daemon, owner.Does("pgrep", "-F", "/run/daemon.pid"), "the daemon after a restart of the agent")

	stays("rm " + dropIns + withoutSandbox + "; " + reloadAndRestart)
	s.Await(checksAre(owner, confined))
	s.CLI.Found(doctor(owner), "sandbox", "skipped")

	install = r.page.next("install")
	writeDropIns(owner, map[string]string{"override.conf": r.page.next("[Service]"), "see-processes.conf": releasedSeeProcesses(t)})
	stays(install)
	s.Await(checksAre(owner, free))
	s.Traffic.Seen(owner.Host)
	s.Traffic.NoLongGap()

	owner.Does("systemctl", "stop", scene.Unit)
	fails(owner, "pgrep", "-x", "consul-vip")
	s.Await(s.OwnedBy(standby.Host))
	s.Await(owner.Logs("lock transferred"))
}

// bootWithScripts boots a host in maintenance, and starts the unit with the ordinary checks and hooks.
func (r *recipe) bootWithScripts(h *lab.Host) *scene.System {
	r.T.Helper()
	examples, err := filepath.Abs("../../examples")
	r.NoError(err)
	b := bootDebian(r.Scene, h, map[string]string{
		"/usr/local/bin/consul-vip":          r.ConsulVIP,
		"/etc/systemd/system/" + scene.Unit:  filepath.Join(examples, scene.Unit),
		"/usr/share/doc/consul-vip/examples": examples,
	})
	allowSysctls(b)
	write(b, "/etc/systemd/system/web.service", idleUnit)
	write(b, "/etc/systemd/system/cache.service", idleUnit)
	write(b, "/usr/local/bin/mode-744", "#!/bin/sh\n")

	c := scene.Config{VIP: `require = ["` + strings.Join(slices.Sorted(maps.Keys(ordinaryChecks)), `", "`) + `"]`}
	var blocks string
	for name, command := range ordinaryChecks {
		blocks += fmt.Sprintf("check %q {\ncommand = [%s]\n}\n", name, command)
	}
	for name, hook := range ordinaryHooks {
		blocks += fmt.Sprintf("hook %q {\non = [\"acquired\", \"fit\"]\ncommand = [\"sh\", \"-c\", %q]\n}\n", name, hook.script)
	}
	writeEtc(b, strings.Replace(r.HCL(c), "log_json = true\n", "", 1)+blocks)
	r.does(b, "chmod 744 /usr/local/bin/mode-744; touch /tmp/maintenance; sysctl -w "+tag+"=0; systemctl start web consul-vip")
	return b
}

// staysOn returns a function that runs commands which restart the owner's agent. The address and its lock must stay.
func (r *recipe) staysOn(owner *scene.System) func(commands string) {
	r.T.Helper()
	session, events, restarts := r.Store.Session(), r.Addresses.Monitor(owner.Host), 0
	return func(commands string) {
		r.T.Helper()
		restarts++
		owner.Adopts(func() { r.does(owner, commands) }, scene.Expect("the adoption", func() error {
			return counted(strings.Count(owner.Journal("debug"), `reason="address adopted"`), restarts)
		}))
		r.Equal(session, r.Store.Session())
		r.Holds(scene.Removed(events, r.VIP, false))
	}
}

// checksAre is met when the unit's agent has these results: true for a check that passes.
func checksAre(b *scene.System, want map[string]bool) scene.Condition {
	return scene.Expect(fmt.Sprint("the results ", want, " on ", b.Host.Name), func() error {
		var local struct {
			Checks []struct {
				Name, Reason string
				Known, Fit   bool
			}
		}
		out, _ := b.Run(b.Scene.T.Context(), "env", "PATH=/usr/local/bin:/usr/bin", "consul-vip", "status", "-local", "-json")
		if err := json.Unmarshal([]byte(out), &local); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		got := map[string]bool{}
		for _, c := range local.Checks {
			if _, wanted := want[c.Name]; wanted && c.Known {
				got[c.Name] = c.Fit
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("%+v", local.Checks)
		}
		return nil
	})
}
