package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScriptsSayWhatAMachineLacks(t *testing.T) {
	type programs map[string]string // all that is in PATH, as lines of a shell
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
		dir := t.TempDir()
		for program, line := range tt.has {
			require.NoError(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+line+"\n"), 0o755))
		}
		cmd := exec.Command("/bin/sh", "../"+tt.script, "core")
		cmd.Env = []string{"PATH=" + dir, "SBIN=" + dir}
		said, err := cmd.CombinedOutput()
		assert.Equal(t, tt.says == "", err == nil, "%s: %v", name, err)
		assert.Regexp(t, tt.says, string(said), name)
	}
}
