package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTags(t *testing.T) {
	r := release{version: "0.2.0", commit: "c2"}
	for name, tt := range map[string]struct {
		tags map[string]string
		want string
	}{
		"no tag":                {nil, ""},
		"the tag":               {map[string]string{"v0.1.0": "c1", "v0.2.0": "c2"}, ""},
		"released already":      {map[string]string{"v0.2.0": "c1"}, "VERSION is 0.2.0, but the tag v0.2.0 is at another commit, c1"},
		"another tag":           {map[string]string{"v0.3.0": "c2"}, "VERSION is 0.2.0, but the commit has the tag v0.3.0"},
		"tag of a later commit": {map[string]string{"v0.3.0": "c3"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			err := r.checkTags(tt.tags)
			if tt.want == "" {
				require.NoError(t, err)
			} else {
				require.EqualError(t, err, tt.want)
			}
		})
	}
}

func TestChangelog(t *testing.T) {
	changelog, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	require.NoError(t, err)
	require.NoError(t, trial(t, root).checkChangelog(string(changelog)))

	r := release{version: "0.2.1", time: time.Unix(0, 0).UTC()}
	require.EqualError(t, r.checkChangelog("## [Unreleased]\n\n## [0.2.0] - 2026-12-20\n"),
		"CHANGELOG.md has no heading such as: ## [0.2.1] - 1970-01-01")
}

func TestPlatforms(t *testing.T) {
	one, err := named("armv7")
	require.NoError(t, err)
	require.Equal(t, []platform{{os: "linux", arch: "arm", arm: "7"}}, one)
	_, err = named("mips")
	require.EqualError(t, err, `"mips" is none of the platforms [amd64 arm64 armv7 darwin-amd64 darwin-arm64 windows-amd64]`)
}
