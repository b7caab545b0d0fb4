package platform

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// oldAndNew returns the package of the last release and that of this source, for [bootDebian].
func (f packageFormat) oldAndNew(t *testing.T) map[string]string {
	t.Helper()
	if f == rpm {
		needs.Program(t, "rpm")
	}
	suffix := string(f)
	return map[string]string{
		"/old." + suffix: scene.ReleasedFile(t, releases.Last().Commit, suffix),
		"/new." + suffix: releaseFile(t, "*."+suffix),
	}
}

// TestPackageLeavesTheUnitAsItWas upgrades a host whose unit is in each state that an operator can choose.
func TestPackageLeavesTheUnitAsItWas(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	for _, f := range []packageFormat{deb, rpm} {
		t.Run(string(f), func(t *testing.T) {
			packages := f.oldAndNew(t)
			s := scene.New(t)
			r := &recipe{Scene: s}
			b := bootDebian(s, s.Servers[0], packages)
			for _, tt := range []struct {
				configured               bool
				command, unitFile, state string
			}{
				{false, "systemctl enable consul-vip", "enabled", "inactive"},
				{false, "systemctl disable consul-vip", "disabled", "inactive"},
				{true, "systemctl enable consul-vip", "enabled", "inactive"},
				{true, "systemctl disable consul-vip; systemctl start consul-vip", "disabled", "active"},
				{true, "systemctl mask consul-vip", "masked", "inactive"},
			} {
				f.install(b, "/old")
				if tt.configured {
					writeEtc(b, s.HCL(scene.Config{}))
				}
				r.does(b, tt.command)
				f.install(b, "/new")
				s.Holds(shows(b, "UnitFileState", tt.unitFile))
				s.Holds(shows(b, "ActiveState", tt.state))
				f.purge(b)
			}
		})
	}
}

// TestPackageOverARelease installs the package over that of the last release on the owner, and then on the
// standby. The operator's files stay, and so does the address.
func TestPackageOverARelease(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	scene.Tries(t, func(t *testing.T) { installsOverARelease(t, deb, nil) })
}

// TestPackageOverAReleaseWithDropIns does the same on hosts that have a drop-in of the examples, and with the rpm, which
// brings one.
func TestPackageOverAReleaseWithDropIns(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	for name, tt := range map[string]struct {
		format  packageFormat
		dropIns map[string]string
	}{
		"see-processes.conf": {deb, map[string]string{"see-processes.conf": releasedSeeProcesses(t)}},
		withoutSandbox:       {deb, map[string]string{withoutSandbox: scene.Example(t, withoutSandbox)}},
		"the rpm":            {rpm, nil},
	} {
		scene.RunTries(t, name, func(t *testing.T) { installsOverARelease(t, tt.format, tt.dropIns) })
	}
}

// installsOverARelease takes the texts of the operator's drop-ins by their names. Each lets the agent signal root's processes.
func installsOverARelease(t *testing.T, f packageFormat, dropIns map[string]string) {
	packages := f.oldAndNew(t)
	s := scene.New(t)
	b1, b2 := bootDebian(s, s.Servers[0], packages), bootDebian(s, s.Servers[1], packages)
	for _, b := range []*scene.System{b1, b2} {
		f.install(b, "/old")
		hcl := s.HCL(scene.ByDefault)
		if dropIns != nil {
			writeDropIns(b, dropIns)
			b.Does("systemctl", "daemon-reload")
			c := scene.ByDefault
			c.VIP = `require = ["journal", "signal"]` + "\n" + `when_none_fit = "release"` // so the address needs the drop-in
			hcl = s.HCL(c) + "check \"journal\" {\nprocess = \"systemd-journald\"\n}\n" +
				"check \"signal\" {\ncommand = [\"sh\", \"-c\", \"kill -0 1\"]\n}\n"
		}
		writeEtc(b, hcl)
		b.Does("sh", "-c", fmt.Sprintf("echo CONSUL_VIP_VIP_PRIORITY=%d >>%s", editedPriority, variablesFile))
		b.Does("systemctl", "enable", "--now", scene.Unit)
		runs(b, releases.Last().Version)
		s.Await(s.OwnedBy(b1.Host))
	}
	s.RestartClient()
	s.Await(s.OwnedBy(b1.Host))
	session, events := s.Store.Session(), s.Addresses.Monitor(b1.Host)
	b1.Adopts(func() { f.upgrades(b1) }, b1.Logs("address adopted"))
	f.upgrades(b2)
	if dropIns != nil {
		s.Await(checksAre(b1, map[string]bool{"journal": true, "signal": true}))
	}
	s.Equal(session, s.Store.Session())
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Traffic.Seen(b1.Host)
	s.Traffic.NoLongGap()
}

// editedPriority is set in the file that the package installs and the operator edits.
const editedPriority = 7

// upgrades installs the new package, which must replace the process.
func (f packageFormat) upgrades(b *scene.System) {
	s := b.Scene
	s.T.Helper()
	files := func() string { return b.Does("grep", "-r", "", "/etc/consul-vip", variablesFile) }
	before, process := files(), b.MainPID()
	f.install(b, "/new")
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
