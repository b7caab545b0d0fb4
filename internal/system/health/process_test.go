package health

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

func TestProcess(t *testing.T) {
	sleep, err := exec.LookPath("sleep")
	require.NoError(t, err)
	dir := t.TempDir()
	name := filepath.Base(filepath.Dir(dir))[len(t.Name()):] + "-longer-than-the-kernel-keeps"
	require.NoError(t, os.Symlink(sleep, filepath.Join(dir, name)))
	check := newChecker(t.Context(), config.Check{Process: name}, nil, nil, noneFloats.Dial, nil)

	for range 2 { // the second one has another PID
		require.ErrorContains(t, check(t.Context()), "no process "+name)
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, name), "600")
		cmd.Args[0] = "sleep"
		require.NoError(t, cmd.Start())
		require.Eventually(t, func() bool { return check(t.Context()) == nil }, time.Minute, 10*time.Millisecond)
		require.NoError(t, cmd.Process.Kill())
		require.Eventually(t, func() bool { return check(t.Context()) != nil }, time.Minute, 10*time.Millisecond, "a zombie does not run")
		require.Error(t, cmd.Wait())
	}
}

func TestProcessNotFound(t *testing.T) {
	proc := func(namespace string, stats ...string) fs.FS {
		files := fstest.MapFS{"self/ns/pid": {Mode: fs.ModeSymlink, Data: []byte(namespace)}}
		for _, stat := range stats {
			files[stat[:1]+"/stat"] = &fstest.MapFile{Data: []byte(stat)}
		}
		return files
	}
	const systemd = "1 (systemd) S 0"
	for want, files := range map[string]fs.FS{
		"^no process haproxy runs$":          proc(hostPIDNamespace, systemd, "2 (haproxy2) S 1", "3 (haproxy) S) S 1", "4 (haproxy) Z 1"),
		"hides other users' processes":       proc(hostPIDNamespace, "7 (consul-vip) S 1"),
		"in the agent's container.*pid=host": proc("pid:[4026532201]", "1 (consul-vip) S 0"),
	} {
		assert.Regexp(t, want, processChecker(files, "haproxy")(t.Context()))
	}
	assert.NoError(t, processChecker(proc("pid:[4026532201]", systemd, "5 (haproxy) S 1"), "haproxy")(t.Context()))
}
