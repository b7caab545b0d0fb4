package scene

import (
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Program returns the path of a program from conda-forge, or ends the test if there is none.
func Program(t *testing.T, p lab.Program) string {
	t.Helper()
	path, err := p.Find()
	if !errors.Is(err, lab.ErrNotFound) {
		require.NoError(t, err)
		return path
	}
	skipUnlessCI(t, fmt.Sprintf("needs %s: set %s, put it into PATH, or install micromamba, which gets it from conda-forge", p, p.Env()))
	return ""
}

// skipUnlessCI skips a test that lacks a program. With CI=true it fails the test instead, so that a machine without the
// program cannot approve a change.
func skipUnlessCI(t testing.TB, reason string) {
	t.Helper()
	end := t.Skip
	if os.Getenv("CI") == "true" {
		end = t.Fatal
	}
	end(reason)
}

// NeedsNomad ends the test where Nomad is not there or cannot run jobs.
func NeedsNomad(t *testing.T) {
	t.Helper()
	Program(t, lab.Nomad)
	if lab.Nested() {
		t.Skip("Nomad needs the machine's own root: it gives directories to other users")
	}
}

// NeedsSystemd ends the test where no systemd can be booted.
func NeedsSystemd(t testing.TB) {
	t.Helper()
	if lab.Nested() {
		t.Skip("systemd needs the machine's own root: it makes control groups")
	}
	if _, err := exec.LookPath("systemd-nspawn"); err != nil {
		skipUnlessCI(t, "needs systemd-nspawn; this may upgrade systemd: sudo apt-get install --no-install-recommends systemd-container")
	}
}

// NeedsVersion skips the test if the program is older than a version such as "1.15".
func NeedsVersion(t *testing.T, p lab.Program, oldest string) {
	t.Helper()
	if found := VersionOf(t, p); Older(found, oldest) {
		t.Skipf("needs %s %s or newer, and has %s: set %s", p, oldest, found, p.Env())
	}
}

// Older compares two versions of Consul or Nomad, which are numbered as Go's are.
func Older(a, b string) bool { return version.Compare("go"+a, "go"+b) < 0 }

// VersionOf returns the version of a program, such as "1.6.3".
func VersionOf(t testing.TB, p lab.Program) string {
	t.Helper()
	bin, err := p.Find()
	require.NoError(t, err)
	out, err := exec.CommandContext(t.Context(), bin, "version").Output()
	require.NoError(t, err)
	found := regexp.MustCompile(` v(\d+\.\d+\.\d+)`).FindSubmatch(out)
	require.NotNil(t, found, "no version in %q", out)
	return string(found[1])
}

// longEnv, if set, also runs the long tests of rare cases.
const longEnv = "INTEGRATION_LONG"

// NeedsLong skips a long test of a rare case, unless those are wanted.
func NeedsLong(t *testing.T) {
	t.Helper()
	if os.Getenv(longEnv) == "" {
		t.Skipf("takes long: set %s=1, as make soak-lab does", longEnv)
	}
}

// NumberOf returns the number that a variable of the environment has, or the default.
func NumberOf(t *testing.T, env string, number int) int {
	t.Helper()
	if text := os.Getenv(env); text != "" {
		var err error
		number, err = strconv.Atoi(text)
		require.NoError(t, err, env)
	}
	return number
}

// DurationOf returns the duration that a variable of the environment has, or the default.
func DurationOf(t *testing.T, env string, d time.Duration) time.Duration {
	t.Helper()
	if text := os.Getenv(env); text != "" {
		var err error
		d, err = time.ParseDuration(text)
		require.NoError(t, err, env)
	}
	return d
}
