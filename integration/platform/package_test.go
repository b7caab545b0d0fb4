package platform

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestPackage installs the package on two hosts, upgrades it and removes it. The address stays in the upgrade,
// and is handed over in the removal. Consul's unit works with the package and after it.
func TestPackage(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	scene.Tries(t, installsAndRemoves)
}

func installsAndRemoves(t *testing.T) {
	debs := map[string]string{"/consul-vip.deb": releaseFile(t, "*.deb")}
	s := scene.New(t)
	b1, b2 := bootDebian(s, s.Servers[0], debs), bootDebian(s, s.Servers[1], debs)

	write(b1, "/etc/systemd/system/consul.service", idleConsulUnit)
	b1.Does("systemctl", "start", "consul")
	dpkg(b1, "--install", "/consul-vip.deb")
	s.Equal("enabled", strings.TrimSpace(b1.Does("systemctl", "is-enabled", scene.Unit)))
	s.Holds(shows(b1, "ActiveState", "inactive"))
	keepsAnotherAgentsSocket(b1)
	hcl := s.HCL(scene.ByDefault)
	writeEtc(b1, hcl)
	b1.Does("systemctl", "start", scene.Unit)
	s.Await(s.OwnedBy(b1.Host))
	writeEtc(b2, hcl)
	dpkg(b2, "--install", "/consul-vip.deb") // starts with the configuration that is there
	s.Await(s.Store.MemberOn(b2.Host))

	old := b1.MainPID()
	s.Regexp(`argv\[]=/usr/bin/consul-vip stop .* code=exited ; status=0`, stopsAndStartsConsul(b1))
	s.Equal("nobody\n", b1.Does("sh", "-c", "stat -c %U /tmp/linker.* | sort -u"), "the users whose programs obey Consul's variables")
	writeEtc(b1, `vip "nowhere" {}`)
	dpkg(b1, "--install", "/consul-vip.deb") // whose agent would not start
	s.Owns(b1.Host)
	s.Equal(old, b1.MainPID(), "the process")

	writeEtc(b1, hcl)
	session := s.Store.Session()
	b1.Adopts(func() { dpkg(b1, "--install", "/consul-vip.deb") }, b1.Logs("address adopted"))
	s.NotEqual(old, b1.MainPID(), "the process")
	s.Equal(session, s.Store.Session())
	s.Traffic.Seen(b1.Host)
	dpkg(b1, "--remove", "consul-vip")
	s.Await(s.OwnedBy(b2.Host))
	s.Await(b1.Logs("lock transferred"))
	s.NotContains(stopsAndStartsConsul(b1), "consul-vip")
	dpkg(b1, "--purge", "consul-vip")
	s.Empty(b1.Does("find", "/etc", "/run", "/usr/bin", "/usr/lib", "/usr/share", "/var/lib", "-xdev", "-name", "*consul-vip*"))
}

// keepsAnotherAgentsSocket upgrades the package while the unit does not run, as on a host where Nomad runs the agent.
func keepsAnotherAgentsSocket(b *scene.System) {
	b.Scene.T.Helper()
	const dir = "/run/consul-vip"
	b.Does("mkdir", dir)
	b.Does("perl", "-MIO::Socket::UNIX", "-e", "IO::Socket::UNIX->new(Local => shift) or die $!", dir+"/agent.sock")
	dpkg(b, "--install", "/consul-vip.deb")
	b.Does("test", "-S", dir+"/agent.sock")
	b.Does("rm", "-r", dir)
}

// idleConsulUnit takes the package's drop-in; the lab runs the real Consul. The dynamic linker leaves a file for each program
// that would also obey an LD_PRELOAD from Consul's user.
const idleConsulUnit = "[Service]\nUser=nobody\nExecStart=/bin/sleep infinity\n" +
	"Environment=PATH=/none LD_DEBUG=files LD_DEBUG_OUTPUT=/tmp/linker\n"

// stopsAndStartsConsul returns what the unit has run in its stop.
func stopsAndStartsConsul(b *scene.System) string {
	b.Scene.T.Helper()
	return b.Does("sh", "-ec", "systemctl stop consul; systemctl show --property=ExecStop consul; systemctl start consul; systemctl is-active consul")
}

// TestPackageOverARelease installs the package over that of the last release on the owner, and then on the
// standby. The operator's files stay, and so does the address.
func TestPackageOverARelease(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	scene.Tries(t, func(t *testing.T) { installsOverARelease(t, nil, nil) })
}

// TestPackageOverAReleaseWithDropIns does the same on hosts that have a drop-in of the examples.
func TestPackageOverAReleaseWithDropIns(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	example := func(name string) map[string]string { return map[string]string{name: scene.Example(t, name)} }
	released := map[string]string{withoutSandbox: releasedWithoutSandbox(t)}
	for name, tt := range map[string]struct{ before, brought map[string]string }{
		"see-processes.conf":             {before: example("see-processes.conf")},
		withoutSandbox:                   {before: example(withoutSandbox)},
		"the rpm":                        {brought: example(forSELinux)},
		"the rpm and the copy of 0.12.0": {before: released, brought: example(forSELinux)},
	} {
		scene.RunTries(t, name, func(t *testing.T) { installsOverARelease(t, tt.before, tt.brought) })
	}
}

// installsOverARelease takes the texts of drop-ins by their names: the operator's, which let the agent see processes, and
// those that arrive with the new package, as in the rpm.
func installsOverARelease(t *testing.T, before, brought map[string]string) {
	old := releases.Last().Version
	debs := map[string]string{"/old.deb": scene.ReleasedFile(t, releases.Commit(old), "deb"), "/new.deb": releaseFile(t, "*.deb")}
	s := scene.New(t)
	b1, b2 := bootDebian(s, s.Servers[0], debs), bootDebian(s, s.Servers[1], debs)
	for _, b := range []*scene.System{b1, b2} {
		dpkg(b, "--install", "/old.deb")
		hcl := s.HCL(scene.ByDefault)
		if before != nil {
			writeDropIns(b, before)
			b.Does("systemctl", "daemon-reload")
			c := scene.ByDefault
			c.VIP = `require = ["journal"]` + "\n" + `when_none_fit = "release"` // so the address needs the drop-in
			hcl = s.HCL(c) + "check \"journal\" {\nprocess = \"systemd-journald\"\n}\n"
		}
		writeEtc(b, hcl)
		b.Does("sh", "-c", fmt.Sprintf("echo CONSUL_VIP_VIP_PRIORITY=%d >>/etc/default/consul-vip", editedPriority))
		b.Does("systemctl", "start", scene.Unit)
		runs(b, old)
		s.Await(s.OwnedBy(b1.Host))
	}
	s.RestartClient()
	s.Await(s.OwnedBy(b1.Host))
	session, events := s.Store.Session(), s.Addresses.Monitor(b1.Host)
	writeDropIns(b1, brought)
	writeDropIns(b2, brought)
	b1.Adopts(func() { upgrades(b1) }, b1.Logs("address adopted"))
	upgrades(b2)
	if before != nil {
		s.Await(checksAre(b1, map[string]bool{"journal": true}))
	}
	s.Equal(session, s.Store.Session())
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Traffic.Seen(b1.Host)
	s.Traffic.NoLongGap()
}

// editedPriority is set in the file that the package installs and the operator edits.
const editedPriority = 7

// upgrades installs /new.deb, which must replace the process.
func upgrades(b *scene.System) {
	s := b.Scene
	s.T.Helper()
	files := func() string { return b.Does("grep", "-r", "", "/etc/consul-vip", "/etc/default/consul-vip") }
	before, process := files(), b.MainPID()
	dpkg(b, "--install", "/new.deb")
	runs(b, strings.TrimSpace(scene.ReadFile(s.T.T, "../..", "VERSION")))
	s.NotEqual(process, b.MainPID(), "the process")
	s.Equal(before, files(), "the configuration")
	s.Holds(shows(b, "NeedDaemonReload", "no"))
}

// runs requires that the unit is enabled, and that its process has this version and the edited priority.
func runs(b *scene.System, version string) {
	s := b.Scene
	s.T.Helper()
	s.Holds(shows(b, "UnitFileState", "enabled"))
	s.Holds(shows(b, "ActiveState", "active"))
	s.Await(s.Store.MemberWith(b.Host, s.VIP, editedPriority))
	var local struct{ Version string }
	s.NoError(json.Unmarshal([]byte(b.Does("/usr/bin/consul-vip", "status", "-local", "-json")), &local))
	s.Equal(version, local.Version, "the version of the agent on "+b.Host.Name)
}

// needsDebian skips the test where no package can be installed.
func needsDebian(t *testing.T) {
	t.Helper()
	scene.NeedsSystemd(t)
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("this is no Debian: ", err)
	}
}

// bootDebian boots a host with these files, where packages can be installed.
func bootDebian(s *scene.Scene, h *lab.Host, files map[string]string) *scene.System {
	s.T.Helper()
	b := &scene.System{Scene: s, Host: h}
	b.Boot(files)
	// In a container, this file often keeps packages from starting services.
	b.Does("rm", "-f", "/usr/sbin/policy-rc.d")
	// With this one, each installation indexes all manual pages of the machine.
	b.Does("rm", "-f", "/var/lib/man-db/auto-update")
	return b
}

// writeEtc writes the configuration to the place where the package expects it.
func writeEtc(b *scene.System, hcl string) {
	b.Scene.T.Helper()
	b.Does("sh", "-ec", `mkdir -p /etc/consul-vip; printf %s "$1" >/etc/consul-vip/vip.hcl`, "sh", hcl)
}

// dpkg runs dpkg, which wants the programs of root in PATH.
func dpkg(b *scene.System, args ...string) {
	b.Scene.T.Helper()
	b.Does(append([]string{"env", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "dpkg"}, args...)...)
}
