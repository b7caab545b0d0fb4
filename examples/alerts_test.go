package examples_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// TestAlerts runs the tests of the alerts. TestPrometheus in integration has a Prometheus load them.
func TestAlerts(t *testing.T) {
	needs.Program(t, "promtool")
	for _, args := range [][]string{{"check", "rules", "alerts.yml"}, {"test", "rules", "alerts_test.yml"}} {
		output, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
}

// Each alert has a test that fires it. Each critical one has a row in docs/guides/monitoring.md.
func TestAlertsAreCovered(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		return string(text)
	}
	tests, page := read("alerts_test.yml"), read("../docs/guides/monitoring.md")
	alerts := regexp.MustCompile(`(?s)- alert: (\w+).*?severity: (\w+)`).FindAllStringSubmatch(read("alerts.yml"), -1)
	require.NotEmpty(t, alerts)
	for _, alert := range alerts {
		require.Contains(t, tests, alert[1])
		if alert[2] == "critical" {
			require.Contains(t, page, "| `"+alert[1]+"` |")
		}
	}
}

// An agent cannot renew its session if Consul refuses its credentials, although Consul is up.
func TestAlertsAboutConsulNameBothCauses(t *testing.T) {
	text, err := os.ReadFile("alerts.yml")
	require.NoError(t, err)
	for _, name := range []string{"ConsulVIPHoldLow", "ConsulVIPKeeping"} {
		_, rest, _ := strings.Cut(string(text), "- alert: "+name)
		alert, _, _ := strings.Cut(rest, "- alert: ")
		require.Regexp(t, `(?s)Consul is down.*token or certificate.*status -local`, alert, name)
	}
}
