package integration

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	unit     = "consul-vip.service"
	unitFile = "../examples/consul-vip.service"
	// sooner has the watchdog of the unit bite within a test.
	sooner = "[Service]\nWatchdogSec=4\n"
)

// system is a host with systemd and the unit.
type system struct {
	*lab.System
	s    *scene
	host *lab.Host
	dir  string // of the configuration
}

// boot boots a host that has consul-vip installed and enabled. The settings that the unit has as
// comments apply, with the files in secrets.
func (s *scene) boot(h *lab.Host, secrets string) *system {
	s.t.Helper()
	b := &system{s: s, host: h, dir: filepath.Join(h.Dir, "etc")}
	b.configure(s.hcl(config{}))
	file, err := filepath.Abs(unitFile)
	s.NoError(err)
	quick, err := h.WriteFile("quick.conf", []byte(sooner))
	s.NoError(err)
	access, err := h.WriteFile("access.conf", []byte(s.accessSettings()))
	s.NoError(err)
	b.boot(map[string]string{
		"/usr/local/bin/consul-vip":                        s.ConsulVIP,
		"/etc/consul-vip":                                  b.dir,
		"/etc/consul-vip.token":                            filepath.Join(secrets, "token"),
		"/etc/consul-vip-tls":                              secrets,
		"/etc/systemd/network":                             filepath.Dir(b.configureNetwork("")),
		"/etc/systemd/system/" + unit:                      file,
		"/etc/systemd/system/" + unit + ".d/access.conf":   access,
		"/etc/systemd/system/" + unit + ".d/watchdog.conf": quick,
	}, unit)
	return b
}

// bootShipped boots a host that runs the unit exactly as it is shipped, with a configuration.
func (s *scene) bootShipped(h *lab.Host, hcl string) *system {
	s.t.Helper()
	b := &system{s: s, host: h, dir: filepath.Join(h.Dir, s.name)}
	b.configure(hcl)
	file, err := filepath.Abs(unitFile)
	s.NoError(err)
	b.boot(map[string]string{"/usr/local/bin/consul-vip": s.ConsulVIP, "/etc/consul-vip": b.dir, "/etc/systemd/system/" + unit: file}, unit)
	return b
}

// optional finds the settings for access to Consul that the unit has as comments.
var optional = regexp.MustCompile(`(?m)^#((?:LoadCredential|Environment)=.*\n)`)

// accessSettings returns these settings, as the documentation has them.
func (s *scene) accessSettings() string {
	s.t.Helper()
	text, err := os.ReadFile(unitFile)
	s.NoError(err)
	settings := "[Service]\n"
	for _, found := range optional.FindAllStringSubmatch(string(text), -1) {
		settings += found[1]
	}
	page, err := os.ReadFile("../docs/systemd.md")
	s.NoError(err)
	s.Contains(string(page), "```ini\n"+settings+"```", "docs/systemd.md")
	return settings
}

// boot starts systemd with these files and enabled units.
func (b *system) boot(files map[string]string, enabled ...string) {
	b.s.t.Helper()
	var err error
	b.System, err = b.host.Boot(b.s.t.Context(), files, enabled...)
	b.s.NoError(err)
	b.s.t.Cleanup(func() { b.s.NoError(b.Close()) })
	b.s.logOf("systemd", b.Process)
}

// configure writes the configuration. The log is text, as by default.
func (b *system) configure(hcl string) {
	b.s.t.Helper()
	hcl = strings.Replace(hcl, "log_json = true\n", "", 1)
	b.s.NoError(os.MkdirAll(b.dir, 0o755))
	b.s.NoError(os.WriteFile(filepath.Join(b.dir, "vip.hcl"), []byte(hcl), 0o644))
}

// configureNetwork writes the file by which networkd gives the host its own addresses, with one more
// setting.
func (b *system) configureNetwork(more string) (path string) {
	b.s.t.Helper()
	path, err := b.host.WriteFile("network/eth0.network", fmt.Appendf(nil, "[Match]\nName=eth0\n[Network]\nAddress=%s\nAddress=%s\n%s\n",
		netip.PrefixFrom(b.host.Addr, lab.Subnet.Bits()), netip.PrefixFrom(b.host.Addr6, lab.Subnet6.Bits()), more))
	b.s.NoError(err)
	return path
}

// does runs a program that must succeed.
func (b *system) does(args ...string) string {
	b.s.t.Helper()
	out, err := b.Run(b.s.t.Context(), args...)
	b.s.NoError(err)
	return out
}

// fails runs a program that must fail.
func (b *system) fails(args ...string) {
	b.s.t.Helper()
	if out, err := b.Run(b.s.t.Context(), args...); err == nil {
		b.s.FailNow("expected " + strings.Join(args, " ") + " to fail, saw " + out)
	}
}

// shows is met when a property of the unit has a value.
func (b *system) shows(property, value string) condition {
	return condition{property + " of the unit on " + b.host.Name + " to be " + value, func() error {
		out, err := b.Run(b.s.t.Context(), "systemctl", "show", "--value", "--property="+property, unit)
		if got := strings.TrimSpace(out); err == nil && got != value {
			err = errors.New(got)
		}
		return err
	}}
}

// mainPID is the process of the unit, as the system counts.
func (b *system) mainPID() string {
	return strings.TrimSpace(b.does("systemctl", "show", "--value", "--property=MainPID", unit))
}

// TestSystemd runs the unit as it is shipped under a real systemd, on two hosts. Consul wants a
// token and a certificate.
func TestSystemd(t *testing.T) {
	t.Parallel()
	needsSystemd(t)
	secrets := t.TempDir()
	certs, err := lab.NewCertificates(secrets)
	require.NoError(t, err)
	s := newAccessScene(t, ownLab(t, lab.ClusterConfig{Token: managementToken, TLS: certs}))
	_, token := s.grant(example(t, "acl-policy.hcl"))
	replaceFile(t, filepath.Join(secrets, "token"), token.SecretID)

	b1 := s.bootBeforeConsul(s.Servers[0], secrets)
	b1.reconfigures()
	b2 := s.boot(s.Servers[1], secrets)
	s.await(s.memberOn(b2.host))
	b1.reloads()
	b1.restarts("KILL")
	b1.restarts("STOP")
	owner, other := b1, b2
	if s.owner() != b1.host {
		owner, other = b2, b1
	}
	owner.does("systemctl", "stop", unit)
	s.await(s.ownedBy(other.host))
	owner.refuses()

	owner.configure(s.hcl(config{}))
	owner.does("systemctl", "start", unit)
	s.await(s.memberOn(owner.host))
	other.does("systemctl", "poweroff")
	s.await(s.ownedBy(owner.host))
}

// waiting finds the status of an agent that waits for Consul.
var waiting = regexp.MustCompile(`Status: .* Consul does not answer: .* connection refused`)

// bootBeforeConsul boots a host whose Consul agent starts later. The unit waits for it, and says so.
func (s *scene) bootBeforeConsul(h *lab.Host, secrets string) *system {
	s.t.Helper()
	consul := s.Cluster.Of(h)
	s.NoError(consul.Stop(s.t.Context()))
	b := s.boot(h, secrets)
	s.await(b.shows("ActiveState", "active"))
	s.await(condition{"systemctl status to say that Consul does not answer", func() error {
		status := b.does("systemctl", "status", "--full", unit)
		if !waiting.MatchString(status) {
			return errors.New(status)
		}
		return nil
	}})
	s.NoError(consul.Start())
	s.await(s.ownedBy(h))

	warnings := b.journal("warning")
	s.Contains(warnings, "connection refused")
	s.NotContains(warnings, "state changed")
	return b
}

// reconfigures has networkd configure the interface anew. It removes the address, and the agent binds
// it again. With the setting that the documentation names, networkd leaves it in place.
func (b *system) reconfigures() {
	b.s.t.Helper()
	const removed = "another program removed the address, bound it again"
	b.does("systemctl", "start", "systemd-networkd")
	b.does("networkctl", "reconfigure", "eth0")
	b.s.await(b.logs(removed))
	b.s.await(b.s.ownedBy(b.host))

	b.configureNetwork("KeepConfiguration=yes")
	before := strings.Count(b.journal("debug"), removed)
	b.does("networkctl", "reload")
	b.does("networkctl", "reconfigure", "eth0")
	b.s.pass(calm)
	b.s.Equal(before, strings.Count(b.journal("debug"), removed), "removals by networkd")
	b.s.await(b.s.ownedBy(b.host))
}

// reloads reloads a configuration that is not valid, which changes nothing, and a valid one.
func (b *system) reloads() {
	b.s.t.Helper()
	pid := b.mainPID()
	b.configure(`vip "nowhere" {}`)
	b.fails("systemctl", "reload", unit)
	b.s.owns(b.host)
	b.configure(b.s.hcl(config{vip: "priority = 50"}))
	b.does("systemctl", "reload", unit)
	b.s.await(b.logs("configuration reloaded"))
	b.s.owns(b.host)
	b.s.Equal(pid, b.mainPID(), "the process")
}

// logs is met when the journal has a line of the unit.
func (b *system) logs(text string) condition {
	return condition{"the journal to have " + text, func() error {
		if out := b.journal("debug"); !strings.Contains(out, text) {
			return errors.New(out)
		}
		return nil
	}}
}

// journal returns the lines of the unit that have at least this priority.
func (b *system) journal(priority string) string {
	b.s.t.Helper()
	return b.does("journalctl", "--output=cat", "--priority="+priority, "--unit="+unit)
}

// restarts sends the agent a signal that ends or freezes it. Systemd starts another one.
func (b *system) restarts(signal string) {
	b.s.t.Helper()
	pid := b.mainPID()
	b.does("systemctl", "kill", "--kill-whom=main", "--signal="+signal, unit)
	b.s.awaitWithin(2*soon, condition{"another process after SIG" + signal, func() error {
		if now := b.mainPID(); now == pid || now == "0" {
			return errors.New(now)
		}
		return b.shows("ActiveState", "active").seen()
	}})
	b.s.await(b.s.memberOn(b.host))
}

// refuses starts the agent with a configuration that is not valid. Systemd says so, and does not
// try it again.
func (b *system) refuses() {
	b.s.t.Helper()
	b.configure(`vip "nowhere" {}`)
	b.fails("systemctl", "start", unit)
	b.s.await(b.shows("ActiveState", "failed"))
	before := b.does("systemctl", "show", "--value", "--property=NRestarts", unit)
	b.s.pass(2 * time.Second)
	b.s.Equal(before, b.does("systemctl", "show", "--value", "--property=NRestarts", unit), "restarts")
	b.s.Contains(b.journal("err"), "nowhere")
}
