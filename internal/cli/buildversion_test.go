package cli

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSourceVersion(t *testing.T) {
	text, err := os.ReadFile("../../VERSION")
	require.NoError(t, err)
	assert.Equal(t, strings.TrimSpace(string(text)), sourceVersion, "change both for a release")
}

func TestVersionOf(t *testing.T) {
	checkout := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: "1a2b3c4d5e6f"}, {Key: "vcs.modified", Value: modified}}
	}
	untagged := debug.Module{Version: "v0.0.0-20261225000000-1a2b3c4d5e6f"}
	for want, info := range map[string]debug.BuildInfo{
		sourceVersion + "+1a2b3c4":       {Main: untagged, Settings: checkout("false")},
		sourceVersion + "+1a2b3c4.dirty": {Main: untagged, Settings: checkout("true")},
		sourceVersion + "+dev":           {Main: debug.Module{Version: "(devel)"}},
		"1.2.3":                          {Main: debug.Module{Version: "v1.2.3"}},
	} {
		assert.Equal(t, want, versionOf(&info))
	}
}
