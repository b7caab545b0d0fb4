package platform

import (
	"os/exec"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

const variablesFile = "/etc/default/consul-vip"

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
	isNewlyInstalled(b1, "disabled")
	keepsAnotherAgentsSocket(b1)
	hcl := s.HCL(scene.Config{})
	writeEtc(b1, hcl)
	b1.Does("systemctl", "enable", "--now", scene.Unit)
	s.Await(s.OwnedBy(b1.Host))
	writeEtc(b2, hcl)
	dpkg(b2, "--install", "/consul-vip.deb")
	isNewlyInstalled(b2, "disabled")
	b2.Does("systemctl", "start", scene.Unit)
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

// TestRPMFollowsThePreset installs the rpm where new services stay disabled, as on Fedora, and where they are enabled.
func TestRPMFollowsThePreset(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	needs.Program(t, "rpm")
	s := scene.New(t)
	b := bootDebian(s, s.Servers[0], map[string]string{"/new.rpm": releaseFile(t, "*.rpm")})
	for _, preset := range []string{"disable", "enable"} {
		write(b, "/etc/systemd/system-preset/00-test.preset", preset+" *\n")
		rpm.install(b, "/new")
		isNewlyInstalled(b, preset+"d")
		rpm.purge(b)
		fails(b, "test", "-L", "/etc/systemd/system/multi-user.target.wants/"+scene.Unit)
	}
}

// isNewlyInstalled requires that the unit has not been started, and that only root can read its variables.
func isNewlyInstalled(b *scene.System, unitFileState string) {
	b.Scene.T.Helper()
	b.Scene.Holds(shows(b, "UnitFileState", unitFileState))
	b.Scene.Holds(shows(b, "ActiveState", "inactive"))
	b.Scene.Equal("600 root\n", b.Does("stat", "--format=%a %U", variablesFile), "the mode and the owner of "+variablesFile)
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

// packageFormat is the suffix of a package's file.
type packageFormat string

const (
	deb packageFormat = "deb"
	rpm packageFormat = "rpm"
)

// install installs or upgrades the package from a file, whose name lacks the suffix. On Debian, rpm does not know that /bin/sh
// is installed. Until a release, the version is that of the last one.
func (f packageFormat) install(b *scene.System, file string) {
	b.Scene.T.Helper()
	if f == rpm {
		b.Does("rpm", "--upgrade", "--nodeps", "--replacepkgs", "--replacefiles", file+".rpm")
		return
	}
	dpkg(b, "--install", file+".deb")
}

func (f packageFormat) purge(b *scene.System) {
	b.Scene.T.Helper()
	if f == rpm {
		b.Does("rpm", "--erase", "consul-vip")
		return
	}
	dpkg(b, "--purge", "consul-vip")
}
