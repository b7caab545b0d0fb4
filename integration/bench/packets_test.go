package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestPacketCost has a machine whose speed changes, an interrupted burst, and a host that is slower by itself.
func TestPacketCost(t *testing.T) {
	run := func(rounds ...[]time.Duration) packetRuns { return packetRuns{ipv4: {newPacketRun(rounds)}} }
	agent, nothing := packetCase{standard}, packetCase{}
	baseline := run([]time.Duration{1000, 1000, 1100})
	c := packetCosts{
		baselines: map[packetCase]packetRuns{agent: baseline, nothing: baseline},
		runs: map[packetCase]packetRuns{
			agent:   run([]time.Duration{1000, 1070, 1100}, []time.Duration{2000, 2140, 2200}, []time.Duration{1000, 90000, 1100}),
			nothing: run([]time.Duration{3000, 3000, 3300}),
		},
	}
	require.Equal(t, "7.0 (1)", c.cell(agent, ipv4))
	require.Equal(t, "0.0 (1)", c.cell(nothing, ipv4))
	require.Equal(t, notMeasured, c.cell(agent, ipv6))
}
