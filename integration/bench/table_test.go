package main

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

var (
	ordinary = scenario{name: "SIGKILL"}
	foreign  = scenario{name: "foreign claim", mayStay: true}
)

// with returns the results with one of them changed.
func with(cell []result, n int, change func(*result)) []result {
	change(&cell[n])
	return cell
}

func TestCells(t *testing.T) {
	stays := func(r *result) { r.next = "" }
	for name, tt := range map[string]struct{ want, got string }{
		"gap":                    {"2.0 / 9.0", gapCell(ordinary, gaps(1, 2, 9))},
		"gap, always the same":   {"2.0", gapCell(ordinary, gaps(2, 2))},
		"gap without an end":     {"> 2.0 / 9.0", gapCell(ordinary, with(gaps(1, 2, 9), 2, func(r *result) { r.open = true }))},
		"gap, once no takeover":  {"2.0, not taken over in 1 of 2", gapCell(ordinary, with(gaps(2, 2), 1, stays))},
		"gap, never a takeover":  {"2.0, not taken over", gapCell(ordinary, with(gaps(2), 0, stays))},
		"gap, allowed to stay":   {"2.0, stays", gapCell(foreign, with(gaps(2), 0, stays))},
		"two owners, ended":      {"10", doubleCell(ordinary, with(gaps(1), 0, func(r *result) { r.double = 10 * time.Millisecond }))},
		"two owners, going on":   {"> 10", doubleCell(ordinary, with(gaps(1), 0, func(r *result) { r.double, r.left = 10*time.Millisecond, true }))},
		"left, but no two":       {"0, still bound", doubleCell(ordinary, with(gaps(1), 0, func(r *result) { r.left = true }))},
		"taken over":             {"8.0", takenCell(ordinary, with(gaps(1), 0, func(r *result) { r.takenOver = 8 * time.Millisecond }))},
		"never taken over":       {"never", takenCell(ordinary, with(gaps(1), 0, stays))},
		"taken over, but not by": {"8.0, never in 1 of 2", takenCell(ordinary, with(with(gaps(1, 1), 0, stays), 1, func(r *result) { r.takenOver = 8 * time.Millisecond }))},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, tt.got) })
	}
}

// clientsWith are results in the world of client agents.
func clientsWith(rs results) worldResults { return worldResults{lab.Clients, rs} }

func TestTable(t *testing.T) {
	broken := result{err: errors.New("broken")}
	got := clientsWith(results{
		{"consul-vip", plannedStop}:    gaps(1, 2, 3),
		{"keepalived 1s", plannedStop}: append(gaps(600), broken),
		{"consul lock", plannedStop}:   {broken},
		{"consul-vip", "SIGKILL"}:      gaps(7),
		{"consul-vip", "key deleted"}:  gaps(18),
		{"consul-vip", manyKilled}:     gaps(50),
	}).table(single, gapCell)
	require.Equal(t, `| | consul-vip | keepalived 1s | consul lock |
| --- | --- | --- | --- |
| planned stop | 2.0 / 3.0 | 600 (1 failed) | 1 failed |
| SIGKILL | 7.0 | not run | not run |
| key deleted | 18 | – | not run |
`, got)
	require.Empty(t, clientsWith(nil).table(single, gapCell))

	leader := results{{"consul-vip", leaderDeath}: gaps(2000)}
	require.Contains(t, worldResults{lab.ServersOnHosts, leader}.table(single, gapCell), "| "+leaderDeath+" | 2000 |")
}

func TestSpreadText(t *testing.T) {
	const ms = time.Millisecond
	for want, s := range map[string]spread{
		"20":           {20 * ms, 20 * ms, 20 * ms},
		"20 / 30":      {20 * ms, 30 * ms, 30 * ms},
		"20 / 30 (40)": {20 * ms, 30 * ms, 40 * ms},
		"0 (40)":       {0, 0, 40 * ms},
	} {
		require.Equal(t, want, s.String())
	}
}

func TestManyTable(t *testing.T) {
	run := gaps(50)
	run[0].gaps, run[0].takenOver = []time.Duration{10 * time.Millisecond, 50 * time.Millisecond}, 5*time.Second
	require.Contains(t, clientsWith(results{{"consul-vip", manyKilled}: run}).manyTable(),
		"| consul-vip, 100 addresses, SIGKILL | 30 / 50 | 50 | 5000 |\n")
}

func TestWebCell(t *testing.T) {
	runs := gaps(2, 2)
	runs[0].web, runs[1].web = webLoad{1000, 1, 3500}, webLoad{500, 0, 9000}
	require.Equal(t, "1500 requests, 1 errors, slowest 9.0 ms; gap 2.0", webCell(scenario{}, runs))
}

func TestPhasesTable(t *testing.T) {
	runs := gaps(1, 1)
	runs[0].phases = phases{"detect": 200 * time.Millisecond, "prove": 4 * time.Millisecond}
	runs[1].phases = phases{"detect": 220 * time.Millisecond, "prove": 4 * time.Millisecond}
	require.Equal(t, "| | detect | commit | prove | bind | announce |\n| --- | --- | --- | --- | --- | --- |\n"+
		"| host death | 210 / 220 | – | 4.0 | – | – |\n",
		clientsWith(results{{"consul-vip", hostDeath}: runs, {"consul-vip", "SIGKILL"}: gaps(1)}).phasesTable())
}

func TestDoubles(t *testing.T) {
	double := func(r *result) { r.double = lab.ObserveInterval }
	got := clientsWith(results{
		{"consul-vip", plannedStop}:    gaps(1, 2),
		{"consul-vip", carrierLoss}:    gaps(220),
		{"consul lock", carrierLoss}:   with(gaps(1), 0, func(r *result) { r.left = true }),
		{"consul-vip IPv6", "SIGKILL"}: with(gaps(9), 0, double),
		{"consul lock", "SIGKILL"}:     with(gaps(0), 0, double),
	}).doubles()
	require.Contains(t, got, "consul-vip had two owners in 1 of 4 runs.")
	require.Contains(t, got, "| SIGKILL | not run | 10 | 10 |\n| carrier loss | 0 | not run | 0, still bound |\n")
	require.NotContains(t, got, plannedStop)
	require.NotContains(t, clientsWith(results{{"consul-vip", plannedStop}: gaps(1)}).doubles(), "|")
}

func TestDetailsAreOfTheFirstWorld(t *testing.T) {
	rs := results{{"consul-vip", foreignClaim}: with(gaps(30), 0, func(r *result) { r.reaction = 440 * time.Microsecond })}
	o := options{worlds: lab.Worlds, only: regexp.MustCompile("")}
	page := report(machine{}, o, []worldResults{{lab.Clients, rs}, {lab.ServersOnHosts, rs}}, other{})
	require.Equal(t, 2, strings.Count(page, "### Longest time without an answer"))
	require.Equal(t, 2, strings.Count(page, "unbound the address 0.44 ms after"))
	require.Equal(t, 1, strings.Count(page, "### Time until another host answers"))
	require.NotContains(t, page, "### A hundred addresses", "it was not run")
	require.NotContains(t, page, "%!", "a format without its argument")
}

func TestReportOfNothingIsAPage(t *testing.T) {
	o := options{worlds: lab.Worlds, n: 10, only: regexp.MustCompile("")}
	page := report(machine{consulVIP: "consul-vip 1.2.3", cores: 2, memoryGB: 24}, o, []worldResults{{world: lab.Clients}, {world: lab.ServersOnHosts}}, other{})
	require.Contains(t, page, "| consul-vip | consul-vip 1.2.3 |")
	require.Contains(t, page, "| repetitions | 10 of consul-vip, 5 of the others")
	require.Contains(t, page, "bin/consul-vip -n 10`")
	for _, w := range worlds {
		require.Equal(t, 1, strings.Count(page, "\n## "+w.title+"\n"))
	}
	require.NotContains(t, page, "%!", "a format without its argument")
	o.worlds = lab.Worlds[:1]
	require.Contains(t, report(machine{}, o, nil, other{}), " -world clients -n 10`")
}

func TestSectionOfTheTelemetry(t *testing.T) {
	c := telemetryCosts{
		memory: []float64{80, 90, 70}, listening: []float64{81, 95, 70},
		idle: []float64{5, 4, 4.5}, scraped: []float64{5, 4.75, 4},
		scrapes: []time.Duration{3 * time.Millisecond, 9 * time.Millisecond, 4 * time.Millisecond},
	}
	require.Contains(t, c.section(), `
One idle agent serves 1000 addresses, without a listener and with one that is scraped every 5 s.
The figures are medians of 3 runs.

| | without | with |
| --- | --- | --- |
| CPU | 4.50 % of a core | 4.75 % |
| resident memory | 80.0 MB | 81.0 MB |
| a scrape | | 4.0 ms, at most 9.0 ms |
`)
	require.Empty(t, telemetryCosts{}.section())
}

func TestSectionOfTheScale(t *testing.T) {
	run := func(up time.Duration, memory float64) scaleResult { return scaleResult{up: up, memory: memory} }
	rs := scaleResults{1000: {run(3*time.Second, 50), run(time.Second, 30), run(1500*time.Millisecond, 39.6)}}
	section := rs.section()
	require.Contains(t, section, "| cold start: all addresses are up | 1.5 s | not run |\n")
	require.Contains(t, section, "| resident memory | 40 MB | not run |\n")
	require.Empty(t, scaleResults{}.section())
}

func TestPlanHasEverythingOnce(t *testing.T) {
	for _, w := range lab.Worlds {
		t.Run(string(w), func(t *testing.T) { testPlan(t, w) })
	}
}

func testPlan(t *testing.T, w lab.World) {
	o := options{n: 10, worlds: lab.Worlds, only: regexp.MustCompile("")}
	seen := make(map[key]int)
	for _, i := range plan(o, w) {
		for _, together := range i.trials {
			for _, p := range together {
				seen[key{p.name(), i.scenario.name}]++
			}
		}
	}
	for _, sc := range scenarios(w) {
		for _, p := range peers() {
			want := 0
			if sc.applies(p) && (p.needsConsul() || w == lab.Worlds[0]) {
				want = o.repetitions(p, sc)
			}
			require.Equal(t, want, seen[key{p.name(), sc.name}], "%s, %s", p.name(), sc.name)
		}
	}
	require.Equal(t, 10, seen[key{"consul-vip", hostDeath}])
	require.Equal(t, 10, seen[key{"consul-vip 10ms", hostDeath}])
	require.Equal(t, 5, seen[key{"consul lock", hostDeath}])
	require.Equal(t, map[lab.World]int{lab.Clients: 5, lab.ServersOnHosts: 0}[w], seen[key{"keepalived 1s", hostDeath}])
	o = options{n: 1, worlds: lab.Worlds, only: regexp.MustCompile("^consul-vip/planned stop$")}
	require.Len(t, plan(o, w), 1)
	o.only = regexp.MustCompile("nothing")
	require.Empty(t, plan(o, w))
}
