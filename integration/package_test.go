package integration

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// TestPackage installs the package on two hosts, upgrades it and removes it. The address is always
// handed over.
func TestPackage(t *testing.T) {
	t.Parallel()
	if lab.Nested() {
		t.Skip("systemd needs the machine's own root: it makes control groups")
	}
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("this is no Debian: ", err)
	}
	deb := releaseFile(t, "*.deb")
	s := newScene(t)
	b1, b2 := s.bootDebian(s.Servers[0], deb), s.bootDebian(s.Servers[1], deb)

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

// bootDebian boots a host where the package can be installed.
func (s *scene) bootDebian(h *lab.Host, deb string) *system {
	s.t.Helper()
	b := &system{s: s, host: h}
	b.boot(map[string]string{"/consul-vip.deb": deb})
	// In a container, this file often keeps packages from starting services.
	b.does("rm", "-f", "/usr/sbin/policy-rc.d")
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
