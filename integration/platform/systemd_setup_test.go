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

// bootWithUnit boots a host that has the shipped unit. It has no configuration, and has not started the unit.
func bootWithUnit(s *scene.Scene, h *lab.Host) *scene.System {
	s.T.Helper()
	b := &scene.System{Scene: s, Host: h, Dir: filepath.Join(h.Dir, s.Name+"-etc")}
	s.NoError(os.MkdirAll(b.Dir, 0o755))
	b.Boot(map[string]string{"/usr/local/bin/consul-vip": s.ConsulVIP, "/etc/consul-vip": b.Dir})
	write(b, "/etc/systemd/system/"+scene.Unit, scene.Example(s.T.T, scene.Unit))
	b.Does("systemctl", "daemon-reload")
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
		b.Configure(s.HCL(scene.Config{VIP: fmt.Sprint("priority = ", priority)}))
		b.Does("systemctl", "reload", scene.Unit)
		s.Await(s.Store.MemberWith(b.Host, s.VIP, priority))
	}

	b.Configure(s.HCL(scene.Config{}))
	fill()
	b.Does("systemctl", "start", scene.Unit)
	s.Holds(shows(b, "ActiveState", "active"))
	s.Await(s.OwnedBy(b.Host))
	s.Start(s.Servers[1], scene.Config{})
	s.Await(s.Store.MemberOn(s.Servers[1]))
	stays := r.staysOn(b)
	stays("systemctl restart consul-vip")
	reloadsTo(50)

	stays("rm /tmp/filler* /var/tmp/filler*; systemctl restart consul-vip")
	fill() // this time while the agent runs
	reloadsTo(40)
	stays("systemctl restart consul-vip")
}

// TestUnitStartsAfterARepair has systemd fail at several steps of setting up the unit's process. The start fails, doctor names
// the step, and the repair alone brings the agent up.
func TestUnitStartsAfterARepair(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	s := scene.New(t)
	b := bootWithUnit(s, s.Servers[0])
	r := &recipe{Scene: s}
	examine := func() []scene.Finding { return doctor(b) }
	b.Configure(s.HCL(scene.Config{}))
	for _, fault := range []struct{ step, settings, repair string }{
		{"NAMESPACE", "BindPaths=/opt/bound", "mkdir /opt/bound"},
		{"CHDIR", "WorkingDirectory=/opt/work", "mkdir -m 755 /opt/work"},
		{"GROUP", "SupplementaryGroups=latecomers", "groupadd latecomers"},
	} {
		dropIn(b, fault.settings)
		fails(b, "systemctl", "start", scene.Unit)
		s.Await(finds("agent problem .* at step "+fault.step, examine)) // the journal may lag
		r.does(b, fault.repair)
		s.Await(s.OwnedBy(b.Host))
		s.Await(shows(b, "ActiveState", "active"))
		b.Does("systemctl", "stop", scene.Unit)
	}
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
