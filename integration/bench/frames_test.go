package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFramesTable(t *testing.T) {
	w := results{
		{"consul-vip", plannedStop}:     {{frames: &frameRates{start: 20, idle: 2, failure: 7, idlePings: 44}}},
		{"consul-vip", hostDeath}:       {{frames: &frameRates{start: 22, failure: 14}}, {frames: &frameRates{failure: 12}}},
		{"consul-vip 0.2.0", hostDeath}: {{frames: &frameRates{start: 178, idle: 104, failure: 326}}},
		{"keepalived 1s", hostDeath}:    {{}}, // beside others
	}
	require.Equal(t, `| | consul-vip | consul-vip 0.2.0 |
| --- | --- | --- |
| start | 22 | 178 |
| idle | 2 | 104 |
| idle, pings | 44 | 0 |
| planned stop | 7 | – |
| host death | 14 | 326 |
`, w.framesTable())
	require.Empty(t, results{}.framesTable())
}
