package cleanenv

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The test runs itself again, as from an operator's shell.
func TestSettingsAreRemoved(t *testing.T) {
	kept := []string{"AGAIN=1", "CONSUL_BIN=a", "NOMAD_BIN=b", "INTEGRATION=1", "HTTPS_PROXY=c"}
	if os.Getenv("AGAIN") != "" {
		require.ElementsMatch(t, kept, os.Environ())
		return
	}
	again := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name())
	again.Env = append(kept, "CONSUL_HTTP_ADDR=a", "CONSUL_HTTP_TOKEN=b", "CONSUL_VIP_VIPS=c", "NOMAD_NAMESPACE=d", "NOTIFY_SOCKET=e")
	out, err := again.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// Consul's client and the configuration read the environment, so each test binary that has one of them needs this package.
func TestAllReadersImportIt(t *testing.T) {
	const module = "github.com/consul-vip/consul-vip/"
	out, err := exec.CommandContext(t.Context(), "go", "-C", "../../..", "list", "-e", "-test", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...").Output()
	require.NoError(t, err)
	require.Contains(t, string(out), module+"lease.test ")
	for line := range strings.Lines(string(out)) {
		packages := strings.Fields(line)
		reads := slices.Contains(packages, "github.com/hashicorp/consul/api") || slices.Contains(packages, module+"config")
		if name, isTest := strings.CutSuffix(packages[0], ".test"); isTest && reads {
			assert.True(t, slices.Contains(packages, module+"internal/testkit/cleanenv"), "a test of %s must import cleanenv", name)
		}
	}
}
