package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFramesTable(t *testing.T) {
	w := results{
		{"consul-vip", plannedStop}:                 {{frames: &frameRates{start: 20, idle: 2, failure: 7, idlePings: 44}}},
		{"consul-vip", powerLoss}:                   {{frames: &frameRates{start: 22, failure: 14}}, {frames: &frameRates{failure: 12}}},
		{"consul-vip", "100 addresses, power loss"}: {{frames: &frameRates{start: 178, idle: 104, failure: 326}}},
		{"keepalived 10ms", powerLoss}:              {{}}, // beside others
	}
	require.Equal(t, `| | start | at rest | worst failure | pings at rest |
| --- | --- | --- | --- | --- |
| consul-vip | 22 | 2 | 14 | 44 |
`, w.framesTable())
	require.Empty(t, results{}.framesTable())
}
