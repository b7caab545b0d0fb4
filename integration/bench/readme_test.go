package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadmeHasTheFiguresOfThePage(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/benchmarks.md")
	require.NoError(t, err)
	readme, err := os.ReadFile("../../README.md")
	require.NoError(t, err)
	require.Equal(t, summary(string(page)), string(summaryTable.Find(readme)), "make bench writes both")
}

func TestPlain(t *testing.T) {
	for cell, want := range map[string]string{
		"8.1 / 9.0, moves after 7.1 s (5)":            "under 20 ms",
		"> 36 / 1018 (5)":                             "40 ms, at times longer",
		"> 61 / 1017, two owners for 15 ms (5)":       "60 ms, at times longer or two owners",
		"0, two owners (5)":                           "two owners",
		"47 / 64, two owners for 20 ms in 2 of 5 (5)": "50 ms, at times two owners",
		"5 failed": "5 failed",
	} {
		require.Equal(t, want, plain(cell), cell)
	}
}

func TestRewriteReadme(t *testing.T) {
	page := report(machine{}, everything, findings{failures: results{
		{"consul-vip", agentRestart}:          {{}},
		{"consul-vip", powerLoss}:             gaps(210, 220, 290),
		{"consul-vip 5ms", powerLoss}:         gaps(25),
		{"keepalived 1s", powerLoss}:          append(gaps(3600), result{err: errNotDone}),
		{"consul-vip", carrierLoss}:           gaps(225),
		{"consul-vip", lossInOutage}:          {{open: true}},
		{"consul-vip failover", lossInOutage}: gaps(250),
	}, tutorial: results{
		{"consul-vip tutorial", lossInOutage}: gaps(11000),
	}, service: results{
		{"consul-vip", serviceCrash}:          gaps(1500),
		{"consul-vip failover", serviceCrash}: gaps(500),
		{"keepalived 1s", serviceCrash}:       gaps(1100),
	}})
	file := filepath.Join(t.TempDir(), "README.md")
	require.NoError(t, os.WriteFile(file, []byte("before\n\n| failure | consul-vip |\n| --- | --- |\n| old | 1 |\n\n| after |\n"), 0o644))
	require.NoError(t, rewriteReadme(file, page))
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "before\n\n"+summaryHead+`| service crashes | 1.5 s | – | 1.1 s | – |
| power loss | 0.2 s | – | 3.6 s | – |
| power loss while Consul is down | stays down | 11 s | – | – |

| after |
`, string(got))

	require.NoError(t, os.WriteFile(file, []byte("no table\n"), 0o644))
	require.ErrorContains(t, rewriteReadme(file, page), "has no table of failover times")
}
