package packaging_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// oldestLinked is the first release whose paths into the manual all still hold.
const oldestLinked = "0.10.0"

// TestReleasedLinks follows the paths in the messages, jobs, units, alerts and examples of the releases since oldestLinked,
// which users still run. A page or heading that they name must keep its name.
func TestReleasedLinks(t *testing.T) {
	if exec.Command("git", "cat-file", "-e", releases.All()[0].Commit).Run() != nil && os.Getenv("CI") != "true" {
		t.Skip("needs a git clone with the releases")
	}
	args := []string{"-C", "..", "grep", "--fixed-strings", "docs/"}
	for _, r := range slices.Backward(releases.All()) {
		args = append(args, r.Commit)
		if r.Version == oldestLinked {
			break
		}
	}
	args = append(args, "--", "*.go", "examples", "nomad", "packaging/pack",
		":!*.md", ":!*_test.go", ":!integration", ":!*/simulation/*", ":!*/testkit/*")
	found, err := exec.Command("git", args...).Output()
	require.NoError(t, err)

	shownBy := map[string]string{}
	for line := range strings.Lines(string(found)) {
		commit, rest, _ := strings.Cut(line, ":")
		file, text, _ := strings.Cut(rest, ":")
		if strings.HasSuffix(file, ".go") {
			text, _, _ = strings.Cut(text, "// ") // no user sees a comment
		}
		for _, link := range pagePath.FindAllString(text, -1) {
			shownBy[link] = file + " of " + commit
		}
	}
	require.Contains(t, shownBy, "docs/reference/network.md#source-filters", "the search misses doctor's messages")
	files := sourceTree(t)
	for link, source := range shownBy {
		assert.True(t, files.has(link), "%s names %s, which does not exist", source, link)
	}
}
