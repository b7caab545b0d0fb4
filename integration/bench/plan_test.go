package main

import (
	"context"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// everything is the command line without arguments.
var everything = only("")

func only(expression string) options {
	return options{n: 5, stops: 3, only: regexp.MustCompile(expression)}
}

// planned counts the repetitions of each cell.
func planned(o options) map[key]int {
	runs := make(map[key]int)
	alone, slow := o.plan()
	for _, i := range slices.Concat(alone, slow, o.servicePlan(), o.tutorialPlan()) {
		for _, p := range slices.Concat(i.trials...) {
			runs[key{p.name(), i.scenario.name}]++
		}
	}
	return runs
}

func TestPlan(t *testing.T) {
	require.Equal(t, map[key]int{
		{"consul-vip", powerLoss}: 5, {"consul-vip IPv6", powerLoss}: 3, {"consul lock", powerLoss}: 1,
	}, planned(only("^(consul-vip( IPv6)?|consul lock)/power loss$")))
	require.Empty(t, only("nothing").measured())
	require.Equal(t, map[peer]bool{matchedVRRP: true}, only("60ms/at rest").measured())
	require.Equal(t, map[peer]bool{standard: true}, only("pools").measured())
	require.Len(t, everything.measured(), len(peers))
}

func TestEachFigureOfTheReadmeHasFiveRuns(t *testing.T) {
	runs := planned(everything)
	for _, row := range summaryRows {
		for _, p := range summaryColumns {
			require.GreaterOrEqual(t, runs[key{p.name(), row}], 5, "%s: %s", p.name(), row)
		}
	}
}

func TestScalePlan(t *testing.T) {
	o := only("consul-vip/scale 5000 stop")
	o.stops = 20
	require.Equal(t, slices.Repeat([]scaleRun{{scaleCase{standard, 5000}, true}}, 20), o.scalePlan())
	require.Equal(t, []scaleRun{{scaleCase{defaultVRRP, 1000}, false}}, only("keepalived").scalePlan())
	require.Equal(t, []scaleRun{{scaleCase{defaultVRRP, 1}, false}, {scaleCase{matchedVRRP, 1}, false}}, only("keepalived").restPlan())
}

func TestEverythingFailsWhenTheTimeIsOver(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	found := (&bench{options: everything}).measure(ctx)
	want := len(everything.fleetPlan()) + len(everything.updatePlan()) + len(everything.scalePlan()) + 3*len(everything.restPlan()) + 2 // the packets and the pool
	for _, n := range planned(everything) {
		want += n
	}
	require.Equal(t, want, found.failed())
	require.Equal(t, len(serviceScenarios)*len(servicePeers)*everything.n, found.service.failed())
	page := report(machine{}, everything, found)
	require.Contains(t, page, "| process killed | 5 failed |")
	require.Contains(t, page, "| planned stop: all have moved, s | 3 failed |")
	require.Contains(t, page, "The measurement failed.")
}
