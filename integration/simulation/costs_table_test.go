package simulation

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The columns of the tables.
const (
	downMillis  = iota // the longest time in which an address had no host, or one with a dead service
	movedMillis        // from the event to the last move
	arpFrames          // ARP and ND, from all stations
	pingFrames
	moveCount
	exitCount    // of processes that nobody has ended
	noPageMillis // all the time in which the address led to no web server that works
	columns
)

var (
	headings = [columns]string{"down_ms", "moved_ms", "arp", "pings", "moves", "exits", "no_page_ms"}
	widths   = [columns]int{8, 8, 6, 6, 5, 5, 10}
)

type cost [columns]int

// A column may grow by a percentage of its old value, plus its slack. Moves and exits may not grow.
// Virtual time has no noise, so a gap needs only room for rounding.
var (
	slackPercent = cost{movedMillis: 50, arpFrames: 50, pingFrames: 50}
	slack        = cost{downMillis: 2, movedMillis: 3000, arpFrames: 50, pingFrames: 500, noPageMillis: 20}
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
	worse []costRow
}

func (f *firstRuns) add(c costRow, first, row cost) {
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

// A costRow is what a row of a table measures.
type costRow struct {
	name    string
	number  uint64 // among the rows of its event
	measure func(t *testing.T, seed uint64) cost
}

func (r costRow) String() string { return r.name }

// A costTable is a file with recorded costs.
type costTable struct {
	file, subject string
	key           string // the heading of the rows' names
	columns       []int
	events        [][]costRow     // the rows of each event
	costs         map[string]cost // by the names of the rows
}

func (table *costTable) read(t *testing.T) {
	text, err := os.ReadFile(table.file)
	require.NoError(t, err)
	table.costs = map[string]cost{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		cells := strings.Fields(line)
		require.Len(t, cells, 1+len(table.columns), line)
		var c cost
		for i, column := range table.columns {
			c[column], err = strconv.Atoi(cells[1+i])
			require.NoError(t, err, line)
		}
		table.costs[cells[0]] = c
	}
}

func (table *costTable) write(t *testing.T) {
	text := fmt.Appendf(nil, "# What %s cost in the simulation. `make costs` writes this file; see docs/internals/testing.md.\n", table.subject)
	addLine := func(name string, cell func(column int) any) {
		text = fmt.Appendf(text, "%-52s", name)
		for _, column := range table.columns {
			text = fmt.Appendf(text, " %*v", widths[column], cell(column))
		}
		text = append(text, '\n')
	}
	addLine("# "+table.key, func(column int) any { return headings[column] })
	for _, row := range slices.Concat(table.events...) {
		if c, known := table.costs[row.name]; known {
			addLine(row.name, func(column int) any { return c[column] })
		}
	}
	require.NoError(t, os.WriteFile(table.file, text, 0o644))
}

// describe returns the values of the table's columns, with their headings.
func (table *costTable) describe(c cost) string {
	var cells []string
	for _, column := range table.columns {
		cells = append(cells, fmt.Sprint(headings[column], " ", c[column]))
	}
	return "[" + strings.Join(cells, ", ") + "]"
}

func TestSpreadOfCosts(t *testing.T) {
	for name, tt := range map[string]struct {
		row         cost
		runs        []cost
		worse, fits bool
	}{
		"noise":                 {row: cost{downMillis: 5}, runs: []cost{{downMillis: 7}}, fits: true},
		"a slower handover":     {runs: []cost{{downMillis: 45}}, worse: true},
		"a slower takeover":     {row: cost{downMillis: 225}, runs: []cost{{downMillis: 250}, {downMillis: 270}}, worse: true},
		"a slower check":        {row: cost{downMillis: 1505}, runs: []cost{{downMillis: 1550}}, worse: true},
		"a longer gap":          {row: cost{downMillis: 5}, runs: []cost{{downMillis: 500}, {downMillis: 510}}, worse: true},
		"a shorter gap":         {row: cost{downMillis: 500}, runs: []cost{{downMillis: 5}}},
		"a jump":                {row: cost{downMillis: 5}, runs: []cost{{downMillis: 500}, {downMillis: 5}}, fits: true},
		"twice the frames":      {row: cost{arpFrames: 800}, runs: []cost{{arpFrames: 1600}}, worse: true},
		"one move in twenty":    {row: cost{moveCount: 20}, runs: []cost{{moveCount: 21}}, worse: true},
		"longer without a page": {row: cost{noPageMillis: 2600}, runs: []cost{{noPageMillis: 2700}}, worse: true},
		"an exit":               {runs: []cost{{exitCount: 1}}, worse: true},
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
			first.add(costRow{}, tt.run, tt.row)
		}
		assert.Equal(t, tt.oftenWorse, first.oftenWorse(), name)
	}
}
