package main

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// gaps makes one result for every gap, given in milliseconds.
func gaps(values ...int) []result {
	var cell []result
	for _, v := range values {
		cell = append(cell, result{gap: time.Duration(v) * time.Millisecond, next: "h2"})
	}
	return cell
}

func TestSpread(t *testing.T) {
	for want, values := range map[string][]int{
		"7.0":       {7},
		"2.0 / 9.0": {9, 1, 2},
		"3.5 / 9.0": {4, 1, 9, 3},
		"5.0":       {5, 5, 5},
	} {
		require.Equal(t, want, spreadOf(gaps(values...), gapOf))
	}
	require.Equal(t, "20", spread([]time.Duration{20 * time.Millisecond, 20100 * time.Microsecond}, ms), "both read the same")
}

func TestMilliseconds(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0:                        "0",
		340 * time.Microsecond:   "0.34",
		2100 * time.Microsecond:  "2.1",
		46400 * time.Microsecond: "46",
		5217 * time.Millisecond:  "5217",
	} {
		require.Equal(t, want, ms(d))
	}
}

func TestLongestAfter(t *testing.T) {
	failure := time.Unix(1000, 0)
	gap := func(from, to time.Duration) lab.Gap {
		return lab.Gap{From: failure.Add(from), To: failure.Add(to), Lost: 1}
	}
	before := gap(-9*time.Second, -time.Second)
	around := gap(-time.Millisecond, 3*time.Millisecond)
	later := gap(time.Second, time.Second+2*time.Millisecond)

	require.Zero(t, longestAfter(nil, failure))
	require.Zero(t, longestAfter([]lab.Gap{before}, failure))
	require.Equal(t, around, longestAfter([]lab.Gap{before, around, later}, failure))
	require.Equal(t, later, longestAfter([]lab.Gap{before, later}, failure))
}

func TestDoublesAfter(t *testing.T) {
	failure := time.Unix(1000, 0)
	doubles := []lab.Double{{At: failure.Add(-time.Second)}, {At: failure}, {At: failure.Add(time.Second)}}
	require.Equal(t, 2, doublesAfter(doubles, failure))
}

func TestFailed(t *testing.T) {
	broken := result{err: errors.New("broken")}
	rs := results{
		{"a", "x"}: append(gaps(1), broken),
		{"b", "x"}: {broken, broken},
		{"c", "x"}: gaps(1, 2),
	}
	require.Equal(t, 3, rs.failed())
	require.Equal(t, gaps(1), measured(rs[key{"a", "x"}]))
	require.Len(t, rs[key{"a", "x"}], 2)
}

func TestResultInOneLine(t *testing.T) {
	r := result{
		owner: "h1", next: "h2", takenOver: 7 * time.Millisecond, gap: 680 * time.Microsecond, lost: 1,
	}
	require.Equal(t, "from h1 to h2 after 7.0 ms; longest gap 0.68 ms (1 lost), two owners 0 ms", r.String())
	r = result{owner: "h1", gap: 40 * time.Second, lost: 40000, open: true, leftOn: "h1", reaction: 540 * time.Microsecond}
	require.Equal(t, "stays on h1; longest gap 40000 ms (40000 lost), two owners 0 ms; no answer at the end; "+
		"the address is still on h1; unbound after 0.54 ms", r.String())
	require.Equal(t, "FAILED: broken", result{err: errors.New("broken")}.String())
}

// TestAddSeveralAddresses has the longest gap and the latest takeover of all addresses
// count.
func TestAddSeveralAddresses(t *testing.T) {
	failure, owner := time.Unix(1000, 0), "h1"
	at := func(ms int) time.Time { return failure.Add(time.Duration(ms) * time.Millisecond) }
	seen := func(host string, from, to int) lab.Report {
		return lab.Report{
			Gaps:  []lab.Gap{{From: at(from), To: at(to), Lost: to - from}},
			Owned: []lab.Reign{{Host: "h1", First: at(-9), Last: at(from)}, {Host: host, First: at(to), Last: at(to + 9)}},
		}
	}
	var r result
	r.add(seen("h2", 1, 30), false, owner, failure)
	r.add(seen("h3", 5, 50), false, owner, failure)
	r.add(seen("h2", 30, 60), false, owner, failure)
	require.Equal(t, result{
		clients: 3,
		gap:     45 * time.Millisecond, lost: 45, next: "h2", takenOver: 60 * time.Millisecond,
	}, r)
	r.add(lab.Report{Gaps: []lab.Gap{{From: at(1), To: at(90), Lost: 89}}}, true, owner, failure)
	require.Empty(t, r.next, "not all were taken over")
	require.True(t, r.open)
	r.add(seen("h3", 5, 50), false, owner, failure)
	require.Empty(t, r.next)
}

func TestAddSeesAReturn(t *testing.T) {
	failure := time.Unix(1000, 0)
	reign := func(host string, from, to time.Duration) lab.Reign {
		return lab.Reign{Host: host, First: failure.Add(from * time.Second), Last: failure.Add(to * time.Second)}
	}
	reigns := []lab.Reign{reign("h1", -3, 0), reign("h2", 1, 4), reign("h1", 4, 9)}
	for n, want := range map[int]bool{1: false, 2: false, 3: true} {
		var r result
		r.add(lab.Report{Owned: reigns[:n]}, false, "h1", failure)
		require.Equal(t, want, r.returned, "after %d owners", n)
	}
}

func TestLoser(t *testing.T) {
	moved := result{owner: "h1", next: "h2"}
	for name, c := range map[string]struct {
		result   result
		scenario scenario
		want     string
	}{
		"moved":             {moved, scenario{}, "h1"},
		"moved, may stay":   {moved, scenario{mayStay: true}, "h1"},
		"moved, host gone":  {moved, scenario{hostGone: true}, ""},
		"moved and back":    {result{owner: "h1", next: "h2", returned: true}, scenario{}, "h2"},
		"not taken over":    {result{owner: "h1"}, scenario{}, "h1"},
		"stayed, as it may": {result{owner: "h1"}, scenario{mayStay: true}, ""},
	} {
		require.Equal(t, c.want, c.result.loser(c.scenario), name)
	}
}

// TestAddAfterAPowerCut counts the gap from the start of the daemons, and takes the same host for a new owner.
func TestAddAfterAPowerCut(t *testing.T) {
	start := time.Unix(1000, 0)
	var r result
	r.add(lab.Report{
		Gaps:  []lab.Gap{{From: start.Add(-powerOff), To: start.Add(time.Second), Lost: 4000}},
		Owned: []lab.Reign{{Host: "h1", First: start.Add(-time.Minute), Last: start.Add(2 * time.Second)}},
	}, false, "", start)
	require.Equal(t, "1000", gapCell(scenario{}, []result{r}))
}
