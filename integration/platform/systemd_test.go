package platform

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// boot boots a host that has consul-vip installed and enabled. The settings that the unit has as
// comments apply, with the files in secrets.
func boot(s *scene.Scene, h *lab.Host, secrets string) *scene.System {
	s.T.Helper()
	b := &scene.System{Scene: s, Host: h, Dir: filepath.Join(h.Dir, "etc")}
	b.Configure(s.HCL(scene.Config{}))
	file, err := filepath.Abs(scene.UnitFile)
	s.NoError(err)
	access, err := h.WriteFile("access.conf", []byte(accessSettings(s)))
	s.NoError(err)
	b.Boot(map[string]string{
		"/usr/local/bin/consul-vip":                            s.ConsulVIP,
		"/etc/consul-vip":                                      b.Dir,
		"/etc/consul-vip.token":                                filepath.Join(secrets, "token"),
		"/etc/consul-vip-tls":                                  secrets,
		"/etc/systemd/network":                                 filepath.Dir(configureNetwork(b, "")),
		"/etc/systemd/system/" + scene.Unit:                    file,
		"/etc/systemd/system/" + scene.Unit + ".d/access.conf": access,
	}, scene.Unit)
	return b
}

// optional finds the settings for access to Consul that the unit has as comments.
var optional = regexp.MustCompile(`(?m)^#((?:LoadCredential|Environment)=.*\n)`)

// accessSettings returns these settings, as the documentation has them.
func accessSettings(s *scene.Scene) string {
	s.T.Helper()
	text, err := os.ReadFile(scene.UnitFile)
	s.NoError(err)
	settings := "[Service]\n"
	for _, found := range optional.FindAllStringSubmatch(string(text), -1) {
		settings += found[1]
	}
	page, err := os.ReadFile("../../docs/guides/systemd.md")
	s.NoError(err)
	s.Contains(string(page), "```ini\n"+settings+"```", "docs/guides/systemd.md")
	return settings
}

// configureNetwork writes the file by which networkd gives the host its own addresses, with one more
// setting.
func configureNetwork(b *scene.System, more string) (path string) {
	b.Scene.T.Helper()
	path, err := b.Host.WriteFile("network/eth0.network", fmt.Appendf(nil, "[Match]\nName=eth0\n[Network]\nAddress=%s\nAddress=%s\n%s\n",
		netip.PrefixFrom(b.Host.Addr, lab.Subnet.Bits()), netip.PrefixFrom(b.Host.Addr6, lab.Subnet6.Bits()), more))
	b.Scene.NoError(err)
	return path
}

// fails runs a program that must fail.
func fails(b *scene.System, args ...string) {
	b.Scene.T.Helper()
	if out, err := b.Run(b.Scene.T.Context(), args...); err == nil {
		b.Scene.FailNow("expected " + strings.Join(args, " ") + " to fail, saw " + out)
	}
}

// shows is met when a property of the unit has a value.
func shows(b *scene.System, property, value string) scene.Condition {
	return scene.Expect(property+" of the unit on "+b.Host.Name+" to be "+value, func() error {
		out, err := b.Run(b.Scene.T.Context(), "systemctl", "show", "--value", "--property="+property, scene.Unit)
		if got := strings.TrimSpace(out); err == nil && got != value {
			err = errors.New(got)
		}
		return err
	})
}

// TestSystemd runs the unit as it is shipped under a real systemd, on two hosts. Consul wants a
// token and a certificate.
func TestSystemd(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	scene.Tries(t, underSystemd)
}

func underSystemd(t *testing.T) {
	secrets := t.TempDir()
	certs, err := lab.NewCertificates(secrets)
	require.NoError(t, err)
	s := scene.NewAccess(t, scene.OwnLab(t, lab.ClusterConfig{Token: scene.ManagementToken, TLS: certs}))
	_, token := s.Grant(scene.Example(t, "acl-policy.hcl"))
	scene.ReplaceFile(t, filepath.Join(secrets, "token"), token.SecretID)

	b1 := bootBeforeConsul(s.Scene, s.Servers[0], secrets)
	reconfigures(b1)
	b2 := boot(s.Scene, s.Servers[1], secrets)
	s.Await(s.Store.MemberOn(b2.Host))
	reloads(b1)
	getsNewToken(s, b1, filepath.Join(secrets, "token"))
	restarts(b1, "KILL")
	restarts(b1, "STOP")
	owner, other := b1, b2
	if s.Owner() != b1.Host {
		owner, other = b2, b1
	}
	owner.Does("systemctl", "stop", scene.Unit)
	s.Await(s.OwnedBy(other.Host))
	refuses(owner)

	owner.Configure(s.HCL(scene.Config{}))
	owner.Does("systemctl", "start", scene.Unit)
	s.Await(s.Store.MemberOn(owner.Host))
	other.Does("systemctl", "poweroff")
	s.Await(s.OwnedBy(owner.Host))

	old := bootWithoutCredentials(s.Scene, s.Servers[2], secrets)
	s.Await(s.Store.MemberOn(old.Host))
	owner.Does("systemctl", "stop", scene.Unit)
	s.Await(s.OwnedBy(old.Host))
	owner.Does("systemctl", "start", scene.Unit)
	s.Await(s.Store.MemberOn(owner.Host))
	restartHandsOver(old, owner, "stopped by signal: terminated")
}

// getsNewToken restarts the owner with another token, which systemd passes on only at a start. Nothing moves.
func getsNewToken(s *scene.Access, b *scene.System, file string) {
	s.T.Helper()
	_, token := s.Grant(scene.Example(s.T.T, "acl-policy.hcl"))
	s.NoError(os.WriteFile(file, []byte(token.SecretID), 0o600)) // in place, because the file is mounted
	session, events := s.Store.Session(), s.Addresses.Monitor(b.Host)
	b.Adopts(b.Restart, b.Logs("address adopted"))
	s.Equal(token.SecretID, b.Does("cat", "/proc/"+b.MainPID()+"/root/run/credentials/"+scene.Unit+"/token"), "the token of the new process")
	s.Equal(session, s.Store.Session())
	s.Holds(scene.Removed(events, s.VIP, false))
}

// after239 finds the settings of the unit that came after systemd 239, which ignores them.
var after239 = regexp.MustCompile(`(?m)^(ProtectClock|ProtectHostname|ProtectKernelLogs|RestartKillSignal|RestrictSUIDSGID)=.*\n`)

// bootWithoutCredentials boots a host with the unit as RHEL 8 reads it, and passes the secrets as the manual says for that.
func bootWithoutCredentials(s *scene.Scene, h *lab.Host, secrets string) *scene.System {
	s.T.Helper()
	b := &scene.System{Scene: s, Host: h}
	b.Boot(map[string]string{"/usr/local/bin/consul-vip": s.ConsulVIP, "/run/secrets": secrets})
	write(b, "/etc/systemd/system/"+scene.Unit, after239.ReplaceAllString(scene.Example(s.T.T, scene.Unit), ""))
	write(b, "/etc/consul-vip/vip.hcl", s.HCL(scene.Config{}))
	b.Does("sh", "-ec", "cd /run/secrets; install -m 600 token /etc/consul-vip.token; install -d -m 700 /etc/consul-vip-tls; install -m 600 *.pem /etc/consul-vip-tls")

	blocks := codeBlocks(s.T.T, "guides/systemd.md")
	from := slices.IndexFunc(blocks, func(c codeBlock) bool { return strings.HasPrefix(c.text, "groupadd") })
	s.NotEqual(-1, from, "the commands in docs/guides/systemd.md")
	r := &recipe{Scene: s, page: &manualPage{s.T.T, blocks[from:]}}
	r.runs("groupadd", b)
	write(b, "/etc/systemd/system/"+scene.Unit+".d/override.conf", r.page.next("[Service]"))
	b.Does("systemctl", "daemon-reload")
	b.Does("systemctl", "start", scene.Unit)
	for _, secret := range []string{"/etc/consul-vip.token", "/etc/consul-vip-tls/client-key.pem"} {
		fails(b, "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "cat", secret)
	}
	return b
}

// waiting finds the status of an agent that waits for Consul.
var waiting = regexp.MustCompile(`Status: .* Consul does not answer: .* connection refused`)

// bootBeforeConsul boots a host whose Consul agent starts later. The unit waits for it, and says so.
func bootBeforeConsul(s *scene.Scene, h *lab.Host, secrets string) *scene.System {
	s.T.Helper()
	consul := s.Cluster.Of(h)
	s.NoError(consul.Stop(s.T.Context()))
	b := boot(s, h, secrets)
	s.Await(shows(b, "ActiveState", "active"))
	s.Await(scene.Expect("systemctl status to say that Consul does not answer", func() error {
		status := b.Does("systemctl", "status", "--full", scene.Unit)
		if !waiting.MatchString(status) {
			return errors.New(status)
		}
		return nil
	}))
	s.NoError(consul.Start())
	s.Await(s.OwnedBy(h))

	warnings := b.Journal("warning")
	s.Contains(warnings, "connection refused")
	s.NotContains(warnings, "state changed")
	return b
}

// reconfigures has networkd configure the interface anew. It removes the address, and the agent binds
// it again. With the setting that the documentation names, networkd leaves it in place.
func reconfigures(b *scene.System) {
	b.Scene.T.Helper()
	const removed = "another program removed the address, bound it again"
	b.Does("systemctl", "start", "systemd-networkd")
	b.Does("networkctl", "reconfigure", "eth0")
	b.Scene.Await(b.Logs(removed))
	b.Scene.Await(b.Scene.OwnedBy(b.Host))

	configureNetwork(b, "KeepConfiguration=yes")
	before := strings.Count(b.Journal("debug"), removed)
	b.Does("networkctl", "reload")
	b.Does("networkctl", "reconfigure", "eth0")
	b.Scene.Pass(scene.Calm)
	b.Scene.Equal(before, strings.Count(b.Journal("debug"), removed), "removals by networkd")
	b.Scene.Await(b.Scene.OwnedBy(b.Host))
}

// reloads reloads a configuration that is not valid, which changes nothing, and a valid one.
func reloads(b *scene.System) {
	b.Scene.T.Helper()
	pid := b.MainPID()
	b.Configure(`vip "nowhere" {}`)
	fails(b, "systemctl", "reload", scene.Unit)
	b.Scene.Owns(b.Host)
	b.Configure(b.Scene.HCL(scene.Config{VIP: "priority = 50"}))
	b.Does("systemctl", "reload", scene.Unit)
	b.Scene.Await(b.Logs("configuration reloaded"))
	b.Scene.Owns(b.Host)
	b.Scene.Equal(pid, b.MainPID(), "the process")
}

// restarts sends the agent a signal that ends or freezes it. Systemd starts another one.
func restarts(b *scene.System, signal string) {
	b.Scene.T.Helper()
	pid := b.MainPID()
	b.Does("systemctl", "kill", "--kill-whom=main", "--signal="+signal, scene.Unit)
	b.Scene.AwaitWithin(lab.WatchdogPeriod+scene.Soon, scene.Expect("another process after SIG"+signal, func() error {
		if now := b.MainPID(); now == pid || now == "0" {
			return errors.New(now)
		}
		return shows(b, "ActiveState", "active").Seen()
	}))
	b.Scene.Await(b.Scene.Store.MemberOn(b.Host))
}

// refuses starts the agent with a configuration that is not valid. Systemd says so, and does not
// try it again.
func refuses(b *scene.System) {
	b.Scene.T.Helper()
	b.Configure(`vip "nowhere" {}`)
	fails(b, "systemctl", "start", scene.Unit)
	b.Scene.Await(shows(b, "ActiveState", "failed"))
	before := b.Does("systemctl", "show", "--value", "--property=NRestarts", scene.Unit)
	b.Scene.Pass(2 * time.Second)
	b.Scene.Equal(before, b.Does("systemctl", "show", "--value", "--property=NRestarts", scene.Unit), "restarts")
	b.Scene.Contains(b.Journal("err"), "nowhere")
}
