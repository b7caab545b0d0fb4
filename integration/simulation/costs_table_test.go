package simulation

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const costsFile = "costs.txt"

// The columns of the table.
const (
	downMillis  = iota // the longest time in which an address had no host, or one with a dead service
	movedMillis        // from the event to the last move
	arpFrames          // ARP and ND, from all stations
	pingFrames
	moveCount
	exitCount // of processes that nobody has ended
	columns
)

type cost [columns]int

func (c cost) String() string {
	return fmt.Sprintf("[down_ms %d, moved_ms %d, arp %d, pings %d, moves %d, exits %d]", c.cells()...)
}

func (c cost) cells() (cells []any) {
	for _, n := range c {
		cells = append(cells, n)
	}
	return cells
}

// A column may grow by a percentage of its old value, plus its slack. Moves and exits may not grow.
// Virtual time has no noise, so a gap needs only room for rounding.
var (
	slackPercent = cost{movedMillis: 50, arpFrames: 50, pingFrames: 50}
	slack        = cost{downMillis: 2, movedMillis: 3000, arpFrames: 50, pingFrames: 500}
)

func (c cost) exceeds(old cost) bool {
	for i := range c {
		if c[i] > old[i]+old[i]*slackPercent[i]/100+slack[i] {
			return true
		}
	}
	return false
}

// farExceeds is exceeds for a single run, in which Consul's timing may add a tenth to a long gap, and 25 ms to a short one.
func (c cost) farExceeds(old cost) bool {
	old[downMillis] += old[downMillis]/10 + 25
	return c.exceeds(old)
}

// firstRuns counts the rows of one event whose first run far exceeds the table.
type firstRuns struct {
	rows  int
	worse []costCase
}

func (f *firstRuns) add(c costCase, first, row cost) {
	f.rows++
	if first.farExceeds(row) {
		f.worse = append(f.worse, c)
	}
}

// jumpingRows is how many rows of an event may jump by seconds: those with max_arp_rate, in which a round decides.
const jumpingRows = 4

// oftenWorse reports whether chance cannot explain so many worse rows.
func (f *firstRuns) oftenWorse() bool { return len(f.worse) > max(f.rows/6, jumpingRows) }

// A spread has the first of some runs, and the best and the worst value of each column.
type spread struct {
	first, best, worst cost
	runs               int
}

func (s *spread) add(c cost) {
	if s.runs == 0 {
		s.first, s.best = c, c
	}
	s.runs++
	for i := range c {
		s.best[i], s.worst[i] = min(s.best[i], c[i]), max(s.worst[i], c[i])
	}
}

// fits reports whether the runs are neither clearly worse nor clearly better than a row.
func (s spread) fits(row cost) bool { return !s.best.exceeds(row) && !row.exceeds(s.worst) }

// costTable has the rows of costsFile by their names.
type costTable map[string]cost

func readCosts(t *testing.T) costTable {
	text, err := os.ReadFile(costsFile)
	require.NoError(t, err)
	table := costTable{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		name, c := "", cost{}
		_, err := fmt.Sscan(line, &name, &c[0], &c[1], &c[2], &c[3], &c[4], &c[5])
		require.NoError(t, err, line)
		table[name] = c
	}
	return table
}

func (table costTable) write(t *testing.T) {
	const format = "%-52v %8v %8v %6v %6v %5v %5v\n"
	text := []byte("# What ordinary events cost in the simulation. `make costs` writes this file; see docs/internals/testing.md.\n")
	text = fmt.Appendf(text, format, "# event,on_outage,site", "down_ms", "moved_ms", "arp", "pings", "moves", "exits")
	for _, c := range costCases() {
		if row, known := table[c.String()]; known {
			text = fmt.Appendf(text, format, append([]any{c}, row.cells()...)...)
		}
	}
	require.NoError(t, os.WriteFile(costsFile, text, 0o644))
}

func TestSpreadOfCosts(t *testing.T) {
	for name, tt := range map[string]struct {
		row         cost
		runs        []cost
		worse, fits bool
	}{
		"noise":              {row: cost{downMillis: 5}, runs: []cost{{downMillis: 7}}, fits: true},
		"a slower handover":  {runs: []cost{{downMillis: 45}}, worse: true},
		"a slower takeover":  {row: cost{downMillis: 225}, runs: []cost{{downMillis: 250}, {downMillis: 270}}, worse: true},
		"a slower check":     {row: cost{downMillis: 1505}, runs: []cost{{downMillis: 1550}}, worse: true},
		"a longer gap":       {row: cost{downMillis: 5}, runs: []cost{{downMillis: 500}, {downMillis: 510}}, worse: true},
		"a shorter gap":      {row: cost{downMillis: 500}, runs: []cost{{downMillis: 5}}},
		"a jump":             {row: cost{downMillis: 5}, runs: []cost{{downMillis: 500}, {downMillis: 5}}, fits: true},
		"twice the frames":   {row: cost{arpFrames: 800}, runs: []cost{{arpFrames: 1600}}, worse: true},
		"one move in twenty": {row: cost{moveCount: 20}, runs: []cost{{moveCount: 21}}, worse: true},
		"an exit":            {runs: []cost{{exitCount: 1}}, worse: true},
	} {
		var s spread
		for _, c := range tt.runs {
			s.add(c)
		}
		assert.Equal(t, tt.worse, s.best.exceeds(tt.row), name)
		assert.Equal(t, tt.fits, s.fits(tt.row), name)
	}
}

func TestFirstRunsOfAnEvent(t *testing.T) {
	for name, tt := range map[string]struct {
		rows, differing int
		row, run        cost
		oftenWorse      bool
	}{
		"half of all handovers are late": {49, 24, cost{}, cost{downMillis: 300}, true},
		"a fifth of all checks are late": {49, 10, cost{downMillis: 1522}, cost{downMillis: 1822}, true},
		"a needless move at times":       {49, 20, cost{}, cost{moveCount: 1}, true},
		"half of a small event is late":  {15, 6, cost{downMillis: 251}, cost{downMillis: 551}, true},
		"a slow commit in each row":      {49, 49, cost{downMillis: 5}, cost{downMillis: 25}, false},
		"a slow election in each row":    {49, 49, cost{downMillis: 7135}, cost{downMillis: 7750}, false},
		"only the rows that jump":        {4, 4, cost{downMillis: 2277}, cost{downMillis: 3400}, false},
	} {
		first := firstRuns{rows: tt.rows - tt.differing}
		for range tt.differing {
			first.add(costCase{}, tt.run, tt.row)
		}
		assert.Equal(t, tt.oftenWorse, first.oftenWorse(), name)
	}
}
