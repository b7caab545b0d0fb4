package lab

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInstalled(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	var want []string
	for _, name := range []string{"etc/consul-vip", "etc/consul.d", "etc/nomad.d", "opt/nomad", "usr/lib/systemd/system/nomad.service", "usr/local/bin/nomad"} {
		want = append(want, filepath.Join(root, name))
	}
	for _, path := range append(want, root+"/etc/console-setup") {
		require.NoError(t, os.MkdirAll(path, 0o755))
	}
	require.NoError(t, os.Symlink("usr/lib", root+"/lib"))
	require.Equal(t, want, installed(root))
}

// bootable returns a host, and a context that ends if a boot hangs.
func bootable(t *testing.T) (context.Context, *Host) {
	t.Helper()
	if Nested() {
		t.Skip("systemd needs the machine's own root")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*soon)
	t.Cleanup(cancel)
	return ctx, newHosts(t).Servers[0]
}

// A test must not install Nomad on the machine, so it hides a file and a directory that every machine has.
func TestSystemLacksHiddenFiles(t *testing.T) {
	ctx, h := bootable(t)
	s := h.newSystem()
	s.hidden = []string{"/etc/shells", "/etc/skel"}
	require.NoError(t, s.boot(ctx, nil, nil))
	defer func() { require.NoError(t, s.Close()) }()

	out, err := s.Run(ctx, "sh", "-ec", "test -e /etc/passwd; test ! -e /etc/shells; mkdir /etc/skel; touch /etc/skel/new; ls -A /etc/skel")
	require.NoError(t, err)
	require.Equal(t, "new\n", out)
	require.FileExists(t, "/etc/shells")
	require.NoFileExists(t, "/etc/skel/new")
}

// Two systems make groups of the same name, as their Nomads would.
func TestSystemsHaveControllersOfTheirOwn(t *testing.T) {
	const makeGroups = `cd /sys/fs/cgroup
if [ -e cgroup.controllers ]; then
	echo +cpuset +cpu +io +memory +pids >cgroup.subtree_control
	mkdir tasks.slice
else
	mkdir cpu/job cpuset/job freezer/job memory/job
	cat cpuset/cpuset.cpus >cpuset/job/cpuset.cpus
fi`
	ctx, h := bootable(t)
	for range 2 {
		s, err := h.BootWithControllers(ctx, nil)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		_, err = s.Run(ctx, "sh", "-ec", makeGroups)
		require.NoError(t, err)
	}
}
