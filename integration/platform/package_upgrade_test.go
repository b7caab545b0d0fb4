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
	scene.Tries(t, func(t *testing.T) { installsOverARelease(t, installed{format: deb}) })
}

// TestPackageOverAReleaseWithDropIns does the same with a pin, on hosts that have a drop-in of the examples, and with the rpm,
// which brings one.
func TestPackageOverAReleaseWithDropIns(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	const selinux = "10-selinux.conf"
	for name, tt := range map[string]installed{
		"see-processes.conf": {format: deb, dropIn: releasedSeeProcesses(t), signals: true},
		withoutSandbox:       {format: deb, dropIn: scene.Example(t, withoutSandbox), signals: true},
		selinux:              {format: deb, dropIn: scene.Example(t, selinux)},
		"the rpm":            {format: rpm},
	} {
		tt.name, tt.pinned = name, true
		scene.RunTries(t, name, func(t *testing.T) { installsOverARelease(t, tt) })
	}
}

// installed is how an operator runs the last release.
type installed struct {
	format       packageFormat
	name, dropIn string // the drop-in's text is empty if there is none
	signals      bool   // the drop-in lets the agent signal root's processes, and the address needs that
	pinned       bool
}

func installsOverARelease(t *testing.T, i installed) {
	f := i.format
	packages := f.oldAndNew(t)
	s := scene.New(t)
	b1, b2 := bootDebian(s, s.Servers[0], packages), bootDebian(s, s.Servers[1], packages)
	for _, b := range []*scene.System{b1, b2} {
		f.install(b, "/old")
		hcl := s.HCL(scene.Config{})
		if i.dropIn != "" {
			writeDropIns(b, map[string]string{i.name: i.dropIn})
			b.Does("systemctl", "daemon-reload")
		}
		if i.signals {
			c := scene.Config{VIP: `require = ["journal", "signal"]` + "\n" + `when_none_fit = "release"`}
			hcl = s.HCL(c) + "check \"journal\" {\nprocess = \"systemd-journald\"\n}\n" +
				"check \"signal\" {\ncommand = [\"sh\", \"-c\", \"kill -0 1\"]\n}\n"
		}
		writeEtc(b, hcl)
		b.Does("sh", "-c", fmt.Sprintf("echo CONSUL_VIP_VIP_PRIORITY=%d >>%s", editedPriority, variablesFile))
		b.Does("systemctl", "enable", "--now", scene.Unit)
		runs(b, releases.Last().Version)
		s.Await(s.OwnedBy(b1.Host))
	}
	if i.pinned {
		b1.Does("/usr/bin/consul-vip", "move", s.VIP.String(), "-pin", "-to="+b1.Host.Name, "-prefix="+s.Name)
	}
	s.RestartClient()
	s.Await(s.OwnedBy(b1.Host))
	session, events := s.Store.Session(), s.Addresses.Monitor(b1.Host)
	b1.Adopts(func() { f.upgrades(b1) }, b1.Logs("address adopted"))
	f.upgrades(b2)
	if i.signals {
		s.Await(checksAre(b1, map[string]bool{"journal": true, "signal": true}))
	}
	s.Equal(session, s.Store.Session())
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Traffic.Seen(b1.Host)
	s.Traffic.NoLongGap()
	if i.pinned {
		pinHolds(s, func() { b1.Does("systemctl", "stop", scene.Unit) })
	}
}

// pinHolds requires that no standby takes the address after its owner's agent was stopped.
func pinHolds(s *scene.Scene, stopOwner func()) {
	s.T.Helper()
	stopOwner()
	s.AwaitWithin(2*scene.Soon, s.Addresses.Unbound())
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())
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
