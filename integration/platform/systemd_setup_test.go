package platform

import (
	"fmt"
	"os"
	"path/filepath"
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
