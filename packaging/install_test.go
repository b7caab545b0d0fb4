package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// run runs a program in the root of the repository and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = ".."
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", cmd, out)
	return string(out)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

// requireVersion requires that a binary names the version of the source.
func requireVersion(t *testing.T, binary string) {
	t.Helper()
	require.Contains(t, run(t, binary, "version"), "consul-vip "+strings.TrimSpace(read(t, "../VERSION")))
}

func TestMakeInstall(t *testing.T) {
	destdir := filepath.Join(t.TempDir(), "staging area")
	run(t, "make", "install", "BIN="+filepath.Join(t.TempDir(), "consul-vip"), "DESTDIR="+destdir, "PREFIX=/opt/vip")
	prefix := filepath.Join(destdir, "opt/vip")
	requireVersion(t, filepath.Join(prefix, "bin/consul-vip"))

	unit := read(t, prefix, "lib/systemd/system/consul-vip.service")
	assert.True(t, strings.HasPrefix(unit, "[Unit]\n"), unit)
	assert.Contains(t, unit, "\nExecStart=/opt/vip/bin/consul-vip agent ")
	assert.Contains(t, unit, "\nExecReload=/opt/vip/bin/consul-vip validate ")
	assert.NotContains(t, unit, "/usr/local")
	assert.Regexp(t, `^\[Service]\n(#.*\n)*ExecStop=-\+/opt/vip/bin/consul-vip stop `, read(t, prefix, "lib/systemd/system/consul.service.d/consul-vip.conf"))

	for installed, source := range map[string]string{
		"man/man1/consul-vip.1":                        "man/consul-vip.1",
		"man/man1/consul-vip-agent.1":                  "man/consul-vip-agent.1",
		"man/man5/consul-vip.hcl.5":                    "man/consul-vip.hcl.5",
		"bash-completion/completions/consul-vip":       "completions/consul-vip.bash",
		"fish/vendor_completions.d/consul-vip.fish":    "completions/consul-vip.fish",
		"zsh/site-functions/_consul-vip":               "completions/_consul-vip",
		"doc/consul-vip/examples/without-sandbox.conf": "../examples/without-sandbox.conf",
		"doc/consul-vip/examples/10-selinux.conf":      "../examples/10-selinux.conf",
		"doc/consul-vip/examples/full.hcl":             "../examples/full.hcl",
	} {
		assert.Equal(t, read(t, source), read(t, prefix, "share", installed), installed)
	}
	assert.Empty(t, run(t, "find", destdir, "-type", "f", "!", "-path", prefix+"/*"), "files outside PREFIX")
}

func TestMakeUninstall(t *testing.T) {
	destdir := filepath.Join(t.TempDir(), "staging area")
	prefix := filepath.Join(destdir, "opt/vip")
	others := []string{"bin/consul", "lib/systemd/system/consul.service.d/own.conf", "share/man/man1/consul-vip-own.1"}
	for _, name := range others {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(prefix, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(prefix, name), nil, 0o644))
	}
	binary := filepath.Join(t.TempDir(), "consul-vip") // newer than the source, so make does not build it
	require.NoError(t, os.WriteFile(binary, nil, 0o755))
	for _, target := range []string{"uninstall", "install", "uninstall"} {
		run(t, "make", target, "BIN="+binary, "DESTDIR="+destdir, "PREFIX=/opt/vip")
	}
	assert.ElementsMatch(t, others, strings.Fields(run(t, "find", prefix, "-type", "f", "-printf", "%P ")))
	assert.NoDirExists(t, filepath.Join(prefix, "share/doc/consul-vip"))
}

func TestGoInstall(t *testing.T) {
	bin := t.TempDir()
	t.Setenv("GOBIN", bin)
	run(t, "go", "install", "./cmd/consul-vip")
	requireVersion(t, filepath.Join(bin, "consul-vip"))
}
