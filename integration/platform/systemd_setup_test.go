package platform

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// bootWithUnit boots a host that has the shipped unit, enabled as by the package. It has no configuration, and has not
// started the unit.
func bootWithUnit(s *scene.Scene, h *lab.Host) *scene.System {
	s.T.Helper()
	b := &scene.System{Scene: s, Host: h, Dir: filepath.Join(h.Dir, s.Name+"-etc")}
	s.NoError(os.MkdirAll(b.Dir, 0o755))
	b.Boot(map[string]string{"/usr/local/bin/consul-vip": s.ConsulVIP, "/etc/consul-vip": b.Dir})
	write(b, "/etc/systemd/system/"+scene.Unit, scene.Example(s.T.T, scene.Unit))
	b.Does("systemctl", "enable", scene.Unit)
	return b
}

// TestUnitWithAFullDisk starts, restarts and reloads the unit while systemd can create nothing in /tmp and /var/tmp.
func TestUnitWithAFullDisk(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	scene.Tries(t, runsWithAFullDisk)
}

func runsWithAFullDisk(t *testing.T) {
	s := scene.New(t)
	r := &recipe{Scene: s}
	b := bootWithUnit(s, s.Servers[0])
	// A tmpfs needs no block for a directory, so it is full only when it has no inode left.
	r.does(b, "for dir in /tmp /var/tmp; do mount -t tmpfs -o size=64k,nr_inodes=16,mode=1777 small $dir; done")
	fill := func() {
		r.does(b, "for dir in /tmp /var/tmp; do touch $dir/filler{1..16} || true; done")
		fails(b, "mkdir", "/tmp/more")
		fails(b, "mkdir", "/var/tmp/more")
	}
	reloadsTo := func(priority int) {
		c := scene.ByDefault
		c.VIP = fmt.Sprint("priority = ", priority)
		b.Configure(s.HCL(c))
		b.Does("systemctl", "reload", scene.Unit)
		s.Await(s.Store.MemberWith(b.Host, s.VIP, priority))
	}

	b.Configure(s.HCL(scene.ByDefault))
	fill()
	b.Does("systemctl", "start", scene.Unit)
	s.Holds(shows(b, "ActiveState", "active"))
	s.Await(s.OwnedBy(b.Host))
	s.Start(s.Servers[1], scene.ByDefault)
	s.Await(s.Store.MemberOn(s.Servers[1]))
	stays := r.staysOn(b)
	stays("systemctl restart consul-vip")
	reloadsTo(50)

	stays("rm /tmp/filler* /var/tmp/filler*; systemctl restart consul-vip")
	fill() // this time while the agent runs
	reloadsTo(40)
	stays("systemctl restart consul-vip")
}

// skipUnit starts the unit with settings that systemd cannot apply. The start succeeds, but no agent runs.
func skipUnit(b *scene.System, settings string) {
	b.Scene.T.Helper()
	dropIn(b, settings)
	b.Does("systemctl", "start", scene.Unit)
	b.Scene.Holds(shows(b, "Result", "exec-condition"))
}

const missingGroup = "SupplementaryGroups=no-such-group"

// TestDoctorFindsASkippedUnit has systemd fail at several steps of setting up the unit's process.
func TestDoctorFindsASkippedUnit(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	s := scene.New(t)
	b := bootWithUnit(s, s.Servers[0])
	examine := func() []scene.Finding { return doctor(b) }
	b.Configure(s.HCL(scene.Config{}))
	for _, fault := range []struct{ step, settings string }{
		{"NAMESPACE", "BindPaths=/no/directory"},
		{"CHDIR", "WorkingDirectory=/no/directory"},
		{"GROUP", missingGroup},
	} {
		skipUnit(b, fault.settings)
		s.Await(finds("agent problem .* at step "+fault.step, examine)) // the journal may lag
	}
	dropIn(b, "") // its daemon-reload erases the exit code, and does not start the unit
	problem := s.CLI.Found(examine(), "agent", "problem")
	s.Contains(problem.Found, "at step GROUP")
	s.Contains(problem.Fix, "journalctl -u consul-vip")

	b.Does("systemctl", "start", scene.Unit)
	s.Await(finds("agent ok .* member", examine))
	b.Does("systemctl", "stop", scene.Unit)
	s.Holds(finds("agent ok no agent", examine))

	// The journal still has the failures, but they are not why systemd skips the unit now.
	s.NoError(os.Remove(filepath.Join(b.Dir, "vip.hcl")))
	skipUnit(b, "")
	s.Holds(finds("agent ok no agent", examine))

	skipUnit(b, "LogLevelMax=crit\n"+missingGroup) // the journal gets no error
	s.Holds(finds("agent problem .*status=216", examine))
	b.Does("systemctl", "disable", scene.Unit)
	s.Holds(finds("agent ok no agent", examine))
}

// TestSkippedUnitBesideTheJob has a host whose unit does not matter for as long as Nomad runs the agent.
func TestSkippedUnitBesideTheJob(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	s := ownJob(t, lab.ClusterConfig{})
	b := bootWithUnit(s.Scene, s.Servers[1])
	examine := func() []scene.Finding { return doctor(b) }
	b.Configure(s.HCL(scene.Config{}))
	skipUnit(b, missingGroup)
	s.Await(finds("agent problem .* at step GROUP", examine))

	printed := s.printJob(s.ConsulVIP, "-binary="+s.ConsulVIP, "-env=CONSUL_VIP_CONSUL_PREFIX="+s.Name,
		"-constraint=node.unique.name="+b.Host.Name, "-vip="+s.VIP.String())
	s.operate("job", "run", "-detach", s.written("printed.nomad.hcl", printed))
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(b.Host))
	s.Await(s.Store.MemberOn(b.Host))
	s.Holds(finds("agent ok .* member", examine))
}

// TestHookWritesStateWithoutSandbox has without-sandbox.conf from the first start, so systemd never makes the state directory.
func TestHookWritesStateWithoutSandbox(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	s := scene.New(t)
	r := &recipe{Scene: s}
	b := bootWithUnit(s, s.Servers[0])
	write(b, dropIns+withoutSandbox, scene.Example(t, withoutSandbox))
	const hook = "hook \"note\" {\non = [\"acquired\"]\ncommand = [\"sh\", \"-c\", \"echo serving >$STATE_DIRECTORY/note\"]\n}\n"
	b.Configure(s.HCL(scene.Config{}) + hook)
	fails(b, "test", "-e", stateDirectory)
	r.does(b, "systemctl daemon-reload; systemctl start consul-vip")
	s.Await(r.prints(b, "cat "+stateDirectory+"/note", "serving"))
	s.Equal("700", strings.TrimSpace(b.Does("stat", "--format=%a", stateDirectory)), "the mode of the directory")
}
