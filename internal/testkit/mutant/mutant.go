// Package mutant breaks the package under test on purpose, to show that its tests notice.
package mutant

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var mutations = flag.Bool("mutations", false, "compile each broken rule, and expect the model to find it")

// Find replaces right by wrong in a copy of a file, runs the tests that match a pattern, and expects a "wrong verdict".
// Without -mutations, it only checks that the file has right once.
func Find(t *testing.T, file, right, wrong, tests string) {
	t.Helper()
	source, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(source), right))
	if !*mutations {
		return
	}
	broken, overlay := filepath.Join(t.TempDir(), file), filepath.Join(t.TempDir(), "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{file: broken}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(overlay, replace, 0o600))
	require.NoError(t, os.WriteFile(broken, []byte(strings.Replace(string(source), right, wrong, 1)), 0o600))
	out, _ := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-vet=off", "-failfast", "-run", tests).CombinedOutput()
	require.Contains(t, string(out), "wrong verdict")
}
