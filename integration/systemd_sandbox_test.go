package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// sandboxChecks are commands that keepalived's users check with. The process that they look for is root's.
var sandboxChecks = map[string]string{
	"ping":    "ping -c1 127.0.0.1",
	"sed":     "echo a >/tmp/state && sed -i s/a/b/ /tmp/state && grep b /tmp/state",
	"pidof":   "pidof systemd-journald",
	"pgrep":   "pgrep -x systemd",
	"killall": "killall -0 systemd",
}

// TestUnit runs the shipped unit without a configuration, with each kind of it, with checks, and through a long stop.
func TestUnit(t *testing.T) {
	t.Parallel()
	needsSystemd(t)
	s := newScene(t)
	h := s.Servers[2]
	b := &system{s: s, host: h, dir: filepath.Join(h.Dir, s.name+"-etc")}
	s.NoError(os.MkdirAll(b.dir, 0o755))
	examples, err := filepath.Abs("../examples")
	s.NoError(err)
	b.boot(map[string]string{
		"/usr/local/bin/consul-vip":          s.ConsulVIP,
		"/etc/consul-vip":                    b.dir,
		"/etc/systemd/system/" + unit:        filepath.Join(examples, unit),
		"/usr/share/doc/consul-vip/examples": examples,
	})
	b.staysOff()
	b.startsWithoutHCL()
	b.runsChecks()
	b.stopsSlowly()
}

// dropIn replaces the test's own settings of the service.
func (b *system) dropIn(settings string) {
	b.s.t.Helper()
	b.does("sh", "-ec", `mkdir -p "$1"; printf '[Service]\n%s\n' "$2" >"$1/test.conf"; systemctl daemon-reload`,
		"sh", "/etc/systemd/system/"+unit+".d", settings)
}

// staysOff starts the unit without a configuration. Where systemd would repeat a failed ExecCondition for ever,
// the agent runs once instead.
func (b *system) staysOff() {
	b.s.t.Helper()
	b.does("systemctl", "start", unit)
	b.s.holds(b.shows("ActiveState", "inactive"))

	b.does("sh", "-ec", `mkdir /opt/old; printf '#!/bin/sh\necho "systemd 250 (250.5)"; echo +PAM\n' >/opt/old/systemctl; chmod -R 755 /opt/old`)
	b.dropIn("Environment=PATH=/opt/old:/usr/bin:/bin")
	b.fails("systemctl", "start", unit)
	b.s.await(b.shows("ActiveState", "failed"))
	b.s.holds(b.shows("ExecMainStatus", "3"))
	b.s.pass(calm)
	b.s.holds(b.shows("NRestarts", "0"))
	b.dropIn("")
}

// startsWithoutHCL starts the unit with only a pool in a variable, and then with only a JSON file.
func (b *system) startsWithoutHCL() {
	b.s.t.Helper()
	starts := func(variables string) {
		b.dropIn(fmt.Sprintf("Environment=CONSUL_VIP_CONSUL_PREFIX=%s CONSUL_VIP_CONSUL_SERVICE=%[1]s %s", b.s.name, variables))
		b.does("systemctl", "start", unit)
		b.s.holds(b.shows("ActiveState", "active"))
		b.does("systemctl", "stop", unit)
	}
	starts("CONSUL_VIP_POOL=" + b.s.vip.String())

	file := filepath.Join(b.dir, "pool.json")
	b.s.NoError(os.WriteFile(file, fmt.Appendf(nil, `{"pool": {"public": {"addresses": [%q]}}}`, b.s.vip), 0o644))
	starts("")
	b.s.NoError(os.Remove(file))
	b.dropIn("")
}

// runsChecks runs the checks under the plain unit, and then with the drop-in that doctor names.
func (b *system) runsChecks() {
	b.s.t.Helper()
	checks := "check \"process\" {\nprocess = \"systemd-journald\"\nrise = 1\n}\ncheck \"carrier\" {\ninterface = \"eth0\"\nrise = 1\n}\n"
	names := []string{`"process"`, `"carrier"`}
	for name, command := range sandboxChecks {
		checks += fmt.Sprintf("check %q {\ncommand = [\"sh\", \"-c\", %q]\ninterval = \"2s\"\ntimeout = \"1900ms\"\nrise = 1\nfall = 1\n}\n", name, command)
		names = append(names, fmt.Sprintf("%q", name))
	}
	b.configure(b.s.hcl(config{vip: "require = [" + strings.Join(names, ", ") + "]"}) + checks)
	b.does("systemctl", "start", unit)
	for _, name := range []string{"ping", "sed", "carrier"} {
		b.s.await(b.logs("a service is fit: check=" + name))
	}
	for _, name := range []string{"pidof", "pgrep", "killall"} {
		b.s.await(b.logs("a service is not fit: check=" + name))
	}
	b.s.await(b.logs("/proc hides other users' processes from the agent"))
	b.s.await(b.logs("looks for processes that the agent cannot see"))

	b.does("sh", "-ec", b.s.found(b.doctor(), "sandbox", "problem").Fix)
	for name := range sandboxChecks {
		b.s.await(b.logs("a service is fit: check=" + name))
	}
	b.s.await(b.logs("a service is fit: check=process"))
	b.s.found(b.doctor(), "sandbox", "ok")
}

// doctor runs the command without flags, as on a host with the package.
func (b *system) doctor() (all []finding) {
	b.s.t.Helper()
	out, err := b.Run(b.s.t.Context(), "/usr/local/bin/consul-vip", "doctor", "-json")
	b.s.NoError(json.Unmarshal([]byte(out), &all), "%s: %v", out, err)
	return all
}

// stopsSlowly stops an agent that needs longer than TimeoutStopSec and than one extension, as it does
// with thousands of addresses.
func (b *system) stopsSlowly() {
	b.s.t.Helper()
	const (
		serving = "hook \"serving\" {\non = [\"acquired\"]\ncommand = [\"true\"]\n}\n"
		slow    = "hook \"slow\" {\non = [\"pre_release\"]\ncommand = [\"sleep\", \"8\"]\ntimeout = \"20s\"\n}\n"
	)
	b.configure(b.s.hcl(config{}) + serving + slow)
	b.dropIn("TimeoutStopSec=3")
	b.does("systemctl", "restart", unit)
	b.s.await(b.s.ownedBy(b.host))
	b.s.await(b.logs("hook=serving")) // the kernel has the address sooner, and until acquired a stop runs no pre_release
	began := time.Now()
	b.does("systemctl", "stop", unit)
	b.s.Greater(time.Since(began), 8*time.Second, "the stop")
	b.s.holds(b.shows("Result", "success"))
}
