package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

var (
	ordinary = scenario{name: processKilled}
	foreign  = scenario{name: foreignClaim, mayStay: true}
)

// with returns the results with one of them changed.
func with(cell []result, n int, change func(*result)) []result {
	change(&cell[n])
	return cell
}

func TestCells(t *testing.T) {
	stays := func(r *result) { r.next = "" }
	for name, tt := range map[string]struct{ want, got string }{
		"gap":                   {"2.0 / 9.0", gapCell(ordinary, gaps(1, 2, 9))},
		"gap, always the same":  {"2.0", gapCell(ordinary, gaps(2, 2))},
		"gap without an end":    {"> 2.0 / 9.0", gapCell(ordinary, with(gaps(1, 2, 9), 2, func(r *result) { r.open = true }))},
		"gap, once no takeover": {"2.0, not taken over in 1 of 2", gapCell(ordinary, with(gaps(2, 2), 1, stays))},
		"gap, never a takeover": {"2.0, not taken over", gapCell(ordinary, with(gaps(2), 0, stays))},
		"gap, allowed to stay":  {"2.0, stays", gapCell(foreign, with(gaps(2), 0, stays))},
		"gap, allowed to move":  {"2.0, moves", gapCell(foreign, gaps(2))},
		"gap, stays once":       {"2.0, moves in 2 of 3, stays in 1 of 3", gapCell(foreign, with(gaps(2, 2, 2), 0, stays))},
		"there and back":        {"2.0, moves and returns", gapCell(foreign, with(gaps(2), 0, func(r *result) { r.returned = true }))},
		"two owners, ended":     {"1.0, two owners for 10 ms", gapCell(ordinary, with(gaps(1), 0, func(r *result) { r.double = 10 * time.Millisecond }))},
		"two owners, going on":  {"1.0, two owners", gapCell(ordinary, with(gaps(1), 0, func(r *result) { r.double, r.leftOn = 10*time.Millisecond, "h1" }))},
		"left, but no two":      {"1.0", gapCell(ordinary, with(gaps(1), 0, func(r *result) { r.leftOn = "h1" }))},
		"taken over at once":    {"1.0", gapCell(ordinary, with(gaps(1), 0, func(r *result) { r.takenOver = 8 * time.Millisecond }))},
		"taken over late":       {"1.0, moves after 7.0 s", gapCell(ordinary, with(gaps(1), 0, func(r *result) { r.takenOver = 7 * time.Second }))},
		"never answered":        {"no answer", gapCell(ordinary, with(gaps(55000), 0, func(r *result) { r.next, r.open = "", true }))},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, tt.got) })
	}
}

func TestTable(t *testing.T) {
	broken := result{err: errors.New("broken")}
	got := results{
		{"consul-vip", plannedStop}:    gaps(1, 2, 3),
		{"keepalived 1s", plannedStop}: append(gaps(600), broken),
		{"consul lock", plannedStop}:   {broken},
		{"consul-vip", processKilled}:  gaps(7),
	}.table(comparisons[0])
	require.Equal(t, `| | consul-vip | keepalived 1s | consul lock |
| --- | --- | --- | --- |
| planned stop | 2.0 / 3.0 (3) | 600 (1, and 1 failed) | 1 failed |
| process killed | 7.0 (1) | – | – |
`, got)
	require.Empty(t, results{}.table(comparisons[0]))
}

func TestOthers(t *testing.T) {
	require.Equal(t, `| failure | program | time without an answer |
| --- | --- | --- |
| power loss | consul-vip 5ms | 25 (1) |
| session destroyed | consul-vip | 1.0, moves (1) |
`, results{
		{"consul-vip", powerLoss}:           gaps(220), // in a comparison
		{"consul-vip 5ms", powerLoss}:       gaps(25),
		{"consul-vip", "session destroyed"}: gaps(1),
	}.others())
	require.Empty(t, results{}.others())
}

func TestDoubles(t *testing.T) {
	double := func(r *result) { r.double = lab.ObserveInterval }
	got := results{
		{"consul-vip", plannedStop}:        gaps(1, 2),
		{"consul-vip", carrierLoss}:        gaps(220),
		{"consul-vip IPv6", processKilled}: with(gaps(9), 0, double),
		{"consul lock", processKilled}:     with(gaps(0), 0, double),
	}.doubles()
	require.Contains(t, got, "consul-vip had two owners in 1 of 4 runs.")
}

// allFindings fills every cell of the plan. The other programs always have two owners.
func allFindings() findings {
	found := findings{failures: results{}, tutorial: results{}, pools: poolCosts{blocks: []float64{3, 1}, pool: []float64{4, 1}, waits: []time.Duration{time.Second}}}
	for k, n := range planned(everything) {
		for i := range n {
			d := time.Duration(i+1) * time.Second
			r := result{gap: d, takenOver: d, reaction: d, next: "h2", frames: &frameRates{}}
			if !strings.HasPrefix(k.peer, "consul-vip") {
				r.double, r.leftOn, r.frames = d, "h1", nil
			}
			section := found.failures
			if k.peer == tutorial.name() {
				section = found.tutorial
			}
			section[k] = append(section[k], r)
		}
	}
	found.service = results{}
	for _, i := range everything.servicePlan() {
		for _, together := range i.trials {
			k := key{together[0].name(), i.scenario.name}
			found.service[k] = append(found.service[k], gaps(500)...)
		}
	}
	for i, r := range append(everything.restPlan(), everything.scalePlan()...) {
		one := scaleResult{scaleRun: r, figures: figures{}}
		for _, f := range one.planned() {
			one.figures[f] = float64(i)
		}
		found.rest, found.scale = append(found.rest, one), append(found.scale, one)
	}
	found.fleets = fleetResults{everything.fleetPlan(), map[fleet]figures{}}
	for _, f := range found.fleets.planned {
		found.fleets.measured[f] = figures{consulBytes: 1, idleFrames: 2, lossFrames: 3, lossGap: float64(f.hosts)}
	}
	found.updates = updateResults{everything.updatePlan(), map[site]map[figure][]time.Duration{}}
	for _, s := range found.updates.planned {
		found.updates.measured[s] = map[figure][]time.Duration{deployed: {time.Second}, reverted: {time.Second}, runByNomad: {time.Second}}
	}
	runs := packetRuns{ipv4: {{ratios: []float64{1}}}, ipv6: {{ratios: []float64{1}}}}
	cases := map[packetCase]packetRuns{{standard}: runs, {}: runs}
	found.packets = packetCosts{cases: everything.packetPlan(), baselines: cases, runs: cases}
	return found
}

func TestWholePage(t *testing.T) {
	found := allFindings()
	page := report(machine{consulVIP: "consul-vip 1.2.3"}, everything, found)
	require.Zero(t, found.failed())
	require.Contains(t, page, "| Failures |  | consul-vip 1.2.3 |")
	require.Contains(t, page, "`-n 5 -stops 3`")
	require.Contains(t, page, "unbound the address in 2000 / 3000 ms")
	require.Contains(t, page, "\n## Thousands of addresses\n", "other pages link to it")
	require.Contains(t, page, "| consul-vip failover, 30 hosts | 1 | 2 | 3 | 30 |")
	require.Contains(t, page, "| service hangs | 500 (5) | 500 (5) | 500 (5) | 500 (5) |")
	require.LessOrEqual(t, strings.Count(page, "| "+notMeasured), 1, "the plan fills the tables")
	require.NotContains(t, page, "failed")
	require.NotContains(t, page, "%!", "a format without its argument")
	require.Less(t, len(strings.Fields(page)), 2400)
}
