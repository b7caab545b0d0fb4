package integration

import (
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// has returns the path of a program from conda-forge, or skips the test if there is none. With CI=true it fails
// the test instead, so that a machine without the program cannot approve a change.
func has(t *testing.T, p lab.Program) string {
	t.Helper()
	path, err := p.Find()
	if !errors.Is(err, lab.ErrNotFound) {
		require.NoError(t, err)
		return path
	}
	missing := fmt.Sprintf("needs %s: set %s, put it into PATH, or install micromamba, which gets it from conda-forge", p, p.Env())
	if os.Getenv("CI") == "true" {
		t.Fatal(missing)
	}
	t.Skip(missing)
	return ""
}

// hasNomad skips the test if there is no Nomad.
func hasNomad(t *testing.T) {
	t.Helper()
	has(t, lab.Nomad)
}

// needsNomad ends the test where Nomad is not there or cannot run jobs.
func needsNomad(t *testing.T) {
	t.Helper()
	hasNomad(t)
	if lab.Nested() {
		t.Skip("Nomad needs the machine's own root: it gives directories to other users")
	}
}

// needsSystemd skips the test where no systemd can be booted.
func needsSystemd(t *testing.T) {
	t.Helper()
	if lab.Nested() {
		t.Skip("systemd needs the machine's own root: it makes control groups")
	}
}

// needsVersion skips the test if the program is older than a version such as "1.15".
func needsVersion(t *testing.T, p lab.Program, oldest string) {
	t.Helper()
	if found := versionOf(t, p); older(found, oldest) {
		t.Skipf("needs %s %s or newer, and has %s: set %s", p, oldest, found, p.Env())
	}
}

// older compares two versions of Consul or Nomad, which are numbered as Go's are.
func older(a, b string) bool { return version.Compare("go"+a, "go"+b) < 0 }

// versionOf returns the version of a program, such as "1.6.3".
func versionOf(t *testing.T, p lab.Program) string {
	t.Helper()
	bin, err := p.Find()
	require.NoError(t, err)
	out, err := exec.CommandContext(t.Context(), bin, "version").Output()
	require.NoError(t, err)
	found := regexp.MustCompile(` v(\d+\.\d+\.\d+)`).FindSubmatch(out)
	require.NotNil(t, found, "no version in %q", out)
	return string(found[1])
}
