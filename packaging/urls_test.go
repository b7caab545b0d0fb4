package packaging_test

import (
	"errors"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// projectURL matches a URL with the project's name in its host or path, and an image of it in a
// public registry. The project has no repository page, site or registry. Manual pages write a
// hyphen as \-.
const projectURL = `(https?://([a-z.]*github[a-z]*\.(com|io)/|pkg\.go\.dev/github\.com/|(www|docs)\.)?` +
	`|git@github\.com:|(ghcr|quay|docker)\.io/)consul\\?-vip[./\\]`

func TestProjectURL(t *testing.T) {
	for text, want := range map[string]bool{
		"https://github.com/consul-vip/consul-vip/releases": true,
		`https://github.com/consul\-vip/consul\-vip`:        true,
		"https://raw.githubusercontent.com/consul-vip/x":    true,
		"https://consul-vip.github.io":                      true,
		"ghcr.io/consul-vip/consul-vip:0.2.0":               true,
		`import "github.com/consul-vip/consul-vip/config"`:  false,
		"registry.example.com/consul-vip:0.2.0":             false,
		"http://127.0.0.1:8500/v1/kv/consul-vip/":           false,
	} {
		assert.Equal(t, want, regexp.MustCompile(projectURL).MatchString(text), text)
	}
}

// TestNoProjectURL keeps everything that is shipped from pointing at a place that does not exist.
func TestNoProjectURL(t *testing.T) {
	if exec.Command("git", "rev-parse").Run() != nil {
		t.Skip("needs a git checkout")
	}
	found, err := exec.Command("git", "-C", "..", "grep", "-nE", projectURL, "--", ":!packaging/urls_test.go").Output()
	require.Empty(t, string(found))
	if exit := new(exec.ExitError); !errors.As(err, &exit) || exit.ExitCode() != 1 { // 1: no match
		require.NoError(t, err)
	}
}
