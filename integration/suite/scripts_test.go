package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// programs are all that is in PATH, as lines of a shell.
type programs map[string]string

// run runs a script on a machine with these programs.
func (p programs) run(t *testing.T, script, argument string, env ...string) (string, error) {
	dir := t.TempDir()
	for program, line := range p {
		require.NoError(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+line+"\n"), 0o755))
	}
	cmd := exec.Command("/bin/sh", "../"+script, argument)
	cmd.Env = append(env, "PATH="+dir, "SBIN="+dir)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestMakeTestUpgradesNoSystemd(t *testing.T) {
	const (
		apt = `case "$*" in
update*) : >"$0.updated" ;;
*--simulate*) if [ -e "$0.updated" ]; then echo "$AFTER"; else echo "$BEFORE"; fi ;;
*) shift 4; echo "installed: $*" ;;
esac`
		adds     = "Inst systemd-container (252.39-1 Debian:12 [amd64])"
		upgrades = "Inst systemd [252.36-1] (252.39-1 Debian:12 [amd64])\n" + adds
		spared   = `would upgrade: systemd\n.*\n  sudo apt-get install .* systemd-container\n.*\ninstalled: nftables procps\n$`
		all      = "installed: nftables systemd-container procps"
	)
	has := programs{"id": "echo 0", "ip": "", "ntpd": "", "apt-get": apt, "env": `shift; "$@"`, "systemctl": ""}
	for name, tt := range map[string]struct{ list, ci, before, after, says string }{
		"systemd is current":    {"core", "", adds, adds, all},
		"systemd is old":        {"core", "", upgrades, upgrades, spared},
		"the lists are old too": {"core", "", adds, upgrades, spared},
		"in CI":                 {"core", "true", upgrades, upgrades, all},
		"make deps":             {"test", "", upgrades, upgrades, all},
	} {
		said, err := has.run(t, "deps.sh", tt.list, "CI="+tt.ci, "BEFORE="+tt.before, "AFTER="+tt.after)
		assert.NoError(t, err, name)
		assert.Regexp(t, tt.says, said, name)
	}
}

func TestScriptsSayWhatAMachineLacks(t *testing.T) {
	const linux, root, user, fails = "echo Linux", "echo 0", "echo 1000", "exit 1"
	for name, tt := range map[string]struct {
		script string
		has    programs
		says   string // empty: the script succeeds
	}{
		"user namespaces": {"namespaces.sh", programs{"uname": linux, "unshare": `[ "$1" = --map-root-user ]`}, ""},
		"macOS":           {"namespaces.sh", programs{"uname": "echo Darwin"}, "need Linux"},
		"a container":     {"namespaces.sh", programs{"uname": linux, "unshare": fails, "id": root}, `--privileged.\n"make check"`},
		"Ubuntu 24.04":    {"namespaces.sh", programs{"uname": linux, "unshare": fails, "id": user, "cat": "echo 1"}, "sysctl kernel.apparmor"},
		"no namespaces":   {"namespaces.sh", programs{"uname": linux, "unshare": fails, "id": user}, `sudo env "PATH=\$PATH" make core\n`},
		"Debian":          {"deps.sh", programs{"id": user, "sudo": fails, "apt-get": fails}, `apt-get install .* procps\n`},
		"Fedora":          {"deps.sh", programs{"id": user, "sudo": fails, "dnf": fails}, `dnf install .* procps-ng\n`},
		"another Linux":   {"deps.sh", programs{"id": user, "sudo": fails}, `Debian calls them: .* procps\n`},
	} {
		said, err := tt.has.run(t, tt.script, "core")
		assert.Equal(t, tt.says == "", err == nil, "%s: %v", name, err)
		assert.Regexp(t, tt.says, said, name)
	}
}

// Debian has two packages with the program busybox. The emulated machines of "make kernels" can start only the static one.
func TestKernelsNeedAStaticBusybox(t *testing.T) {
	const static, dynamic = "echo not a dynamic executable; exit 1", "echo libc.so.6"
	for name, tt := range map[string]struct {
		has     programs
		missing bool
	}{
		"static":  {programs{"busybox": "", "ldd": static}, false},
		"dynamic": {programs{"busybox": "", "ldd": dynamic}, true},
		"absent":  {programs{"ldd": static}, true},
	} {
		said, _ := tt.has.run(t, "deps.sh", "kernels") // the machine lacks other packages too
		assert.Equal(t, tt.missing, strings.Contains(said, "busybox-static"), "%s: %s", name, said)
	}
}
