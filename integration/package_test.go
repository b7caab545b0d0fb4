package integration

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestPackage installs the package on two hosts, upgrades it and removes it. The address is always
// handed over.
func TestPackage(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	debs := map[string]string{"/consul-vip.deb": releaseFile(t, "*.deb")}
	s := newScene(t)
	b1, b2 := s.bootDebian(s.Servers[0], debs), s.bootDebian(s.Servers[1], debs)

	b1.dpkg("--install", "/consul-vip.deb")
	s.Equal("enabled", strings.TrimSpace(b1.does("systemctl", "is-enabled", unit)))
	s.holds(b1.shows("ActiveState", "inactive"))
	b1.writeEtc(s.hcl(config{}))
	b1.does("systemctl", "start", unit)
	s.await(s.ownedBy(b1.host))
	b2.writeEtc(s.hcl(config{}))
	b2.dpkg("--install", "/consul-vip.deb") // starts with the configuration that is there
	s.await(s.memberOn(b2.host))

	old := b1.mainPID()
	b1.writeEtc(`vip "nowhere" {}`)
	b1.dpkg("--install", "/consul-vip.deb") // whose agent would not start
	s.owns(b1.host)
	s.Equal(old, b1.mainPID(), "the process")

	b1.writeEtc(s.hcl(config{}))
	b1.dpkg("--install", "/consul-vip.deb")
	s.await(s.ownedBy(b2.host))
	s.await(b1.logs("lock transferred"))
	s.await(s.memberOn(b1.host))
	b2.dpkg("--remove", "consul-vip")
	s.await(s.ownedBy(b1.host))
	s.await(b2.logs("lock transferred"))
	b2.dpkg("--purge", "consul-vip")
	s.Empty(b2.does("find", "/etc", "/run", "/usr/bin", "/usr/lib", "/usr/share", "/var/lib", "-xdev", "-name", "*consul-vip*"))
}

// TestPackageOverARelease installs the package over that of the last release on two hosts, each while it
// serves the address. The operator's files stay, and the address is handed over in both directions.
func TestPackageOverARelease(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	old := releases.Last().Version
	debs := map[string]string{"/old.deb": releasedFile(t, releases.Commit(old), "deb"), "/new.deb": releaseFile(t, "*.deb")}
	s := newScene(t)
	b1, b2 := s.bootDebian(s.Servers[0], debs), s.bootDebian(s.Servers[1], debs)
	for _, b := range []*system{b1, b2} {
		b.dpkg("--install", "/old.deb")
		b.writeEtc(s.hcl(config{}))
		b.does("sh", "-c", fmt.Sprintf("echo CONSUL_VIP_VIP_PRIORITY=%d >>/etc/default/consul-vip", editedPriority))
		b.does("systemctl", "start", unit)
		b.runs(old)
		s.await(s.ownedBy(b1.host))
	}
	b1.upgrades(b2)
	b2.upgrades(b1)
}

// editedPriority is set in the file that the package installs and the operator edits.
const editedPriority = 7

// upgrades installs /new.deb on the owner, which must hand the address to the standby.
func (b *system) upgrades(standby *system) {
	s := b.s
	s.t.Helper()
	files := func() string { return b.does("grep", "-r", "", "/etc/consul-vip", "/etc/default/consul-vip") }
	before := files()
	s.restartClient()
	s.await(s.ownedBy(b.host))

	b.dpkg("--install", "/new.deb")
	b.runs(strings.TrimSpace(readFile(s.t.T, "..", "VERSION")))
	s.await(s.ownedBy(standby.host))
	s.await(b.logs("lock transferred"))
	s.Equal(before, files(), "the configuration")
	s.holds(b.shows("NeedDaemonReload", "no"))
	s.t.Logf("upgrade of %s: %v", b.host.Name, s.client.Report())
	s.noLongGap()
}

// runs requires that the unit is enabled, and that its process has this version and the edited priority.
func (b *system) runs(version string) {
	s := b.s
	s.t.Helper()
	s.holds(b.shows("UnitFileState", "enabled"))
	s.holds(b.shows("ActiveState", "active"))
	s.await(s.memberWith(b.host, s.vip, editedPriority))
	var local struct{ Version string }
	s.NoError(json.Unmarshal([]byte(b.does("/usr/bin/consul-vip", "status", "-local", "-json")), &local))
	s.Equal(version, local.Version, "the version of the agent on "+b.host.Name)
}

// needsDebian skips the test where no package can be installed.
func needsDebian(t *testing.T) {
	t.Helper()
	needsSystemd(t)
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("this is no Debian: ", err)
	}
}

// bootDebian boots a host with these files, where packages can be installed.
func (s *scene) bootDebian(h *lab.Host, files map[string]string) *system {
	s.t.Helper()
	b := &system{s: s, host: h}
	b.boot(files)
	// In a container, this file often keeps packages from starting services.
	b.does("rm", "-f", "/usr/sbin/policy-rc.d")
	// With this one, each installation indexes all manual pages of the machine.
	b.does("rm", "-f", "/var/lib/man-db/auto-update")
	return b
}

// writeEtc writes the configuration to the place where the package expects it.
func (b *system) writeEtc(hcl string) {
	b.s.t.Helper()
	b.does("sh", "-ec", `mkdir -p /etc/consul-vip; printf %s "$1" >/etc/consul-vip/vip.hcl`, "sh", hcl)
}

// dpkg runs dpkg, which wants the programs of root in PATH.
func (b *system) dpkg(args ...string) {
	b.s.t.Helper()
	b.does(append([]string{"env", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "dpkg"}, args...)...)
}
