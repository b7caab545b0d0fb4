package compat

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestAPI compares the exported API with that of the last release, and logs what is new.
func TestAPI(t *testing.T) {
	t.Parallel()
	lastRelease := releases.Last().Commit
	if exec.Command("git", "cat-file", "-e", lastRelease+"^{commit}").Run() != nil {
		skipUnlessCI(t, "needs a git clone with the commit "+lastRelease)
	}
	// Without its other directories, the release has only the packages that it promised.
	// apidiff ignores internal ones.
	old := t.TempDir()
	archive, api := filepath.Join(old, "source.tar"), filepath.Join(old, "api")
	output(t, root, "git", "archive", "-o", archive, lastRelease, "go.mod", "go.sum", "announcer", "config", "internal", "lease", "netif")
	output(t, old, "tar", "-xf", archive)

	apidiff := output(t, root, "go", "tool", "-modfile=internal/lint/go.mod", "-n", "apidiff")
	output(t, old, apidiff, "-m", "-w", api, module)
	require.Empty(t, output(t, root, apidiff, "-m", "-incompatible", api, module), "incompatible changes since %s", lastRelease)
	t.Logf("additions since %s, which the next release promises for ever:\n%s", lastRelease, output(t, root, apidiff, "-m", api, module))
}
