package status

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// update writes docs/reference/metrics.md instead of checking it.
var update = flag.Bool("update", false, "write docs/reference/metrics.md")

const (
	docs  = "../../../docs/reference/metrics.md"
	intro = `# Metrics

The agent answers ` + "`/metrics`" + ` if it has an [http block](configuration.md#http--). Counters start at 0.
[Monitoring](../guides/monitoring.md#prometheus) says how Prometheus finds the agents, and [Alerts](../guides/monitoring.md#alerts) what to watch.
` + "`make docs`" + ` generates this page.

| metric | type | labels | meaning |
| --- | --- | --- | --- |
`
	outro = `
The metrics ` + "`go_*` and `process_*`" + ` are those of Prometheus's Go client.
`
)

// TestDocumentation holds docs/reference/metrics.md against the registry.
func TestDocumentation(t *testing.T) {
	var b strings.Builder
	b.WriteString(intro)
	a := withPool()
	a.snapshot.Counters.FramesSent = map[string]uint64{"ping": 1}
	scraped := scrape(t, a)
	for _, f := range families {
		require.NotNil(t, scraped["consul_vip_"+f.name], "the snapshot has no series of %s, so the page would omit it", f.name)
	}
	for _, name := range slices.Sorted(maps.Keys(scraped)) {
		if f := scraped[name]; strings.HasPrefix(name, "consul_vip_") {
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", name, strings.ToLower(f.GetType().String()), labelsOf(f), f.GetHelp())
		}
	}
	b.WriteString(outro)
	if *update {
		require.NoError(t, os.WriteFile(docs, []byte(b.String()), 0o644))
	}
	current, err := os.ReadFile(docs)
	require.NoError(t, err)
	require.Equal(t, b.String(), string(current), "run make docs")
}

// scrape reads all metrics of an agent.
func scrape(t *testing.T, a *agent) map[string]*dto.MetricFamily {
	t.Helper()
	_, body := get(handler(a, nil), "/metrics")
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(body))
	require.NoError(t, err)
	return families
}

// labelsOf lists the labels of a family's series.
func labelsOf(f *dto.MetricFamily) string {
	var names []string
	for _, l := range f.Metric[0].Label {
		names = append(names, "`"+l.GetName()+"`")
	}
	return strings.Join(names, " ")
}
