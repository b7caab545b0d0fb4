package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// notMeasured is the text of an empty cell.
const notMeasured = "–"

func isMeasured(cell string) bool { return cell != notMeasured }

// grid returns a table in Markdown without its empty rows and columns, or "" if all are empty.
func grid[R fmt.Stringer, C interface{ name() string }](rows []R, columns []C, cell func(R, C) string) string {
	columns = slices.DeleteFunc(slices.Clone(columns), func(c C) bool {
		return !slices.ContainsFunc(rows, func(r R) bool { return cell(r, c) != notMeasured })
	})
	if len(columns) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("| |")
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.name())
	}
	b.WriteString("\n|" + strings.Repeat(" --- |", 1+len(columns)) + "\n")
	for _, r := range rows {
		var cells []string
		for _, c := range columns {
			cells = append(cells, cell(r, c))
		}
		if slices.ContainsFunc(cells, isMeasured) {
			fmt.Fprintf(&b, "| %s | %s |\n", r, strings.Join(cells, " | "))
		}
	}
	return b.String()
}

// comparison is a table with a row for each of some failures, and a column for each of some peers.
type comparison struct {
	title, text string
	rows        []string // names of scenarios
	columns     []peer
}

// comparisons are the tables that help to choose.
var comparisons = []comparison{
	{
		"When the owner fails", "",
		[]string{plannedStop, agentRestart, processKilled, powerLoss, carrierLoss, foreignClaim},
		[]peer{standard, failingOver, defaultVRRP, fastestVRRP, consulLock{}},
	},
	{
		"When Consul fails", outageText,
		[]string{leaderLoss, lossInOutage, minuteOutage, powerCut},
		[]peer{standard, keeping, failingOver, defaultVRRP, fastestVRRP},
	},
	{
		"When the network is busy or stalls", "",
		[]string{busyPort, slowGateway, flooded, switchStall},
		[]peer{standard, failingOver, defaultVRRP, fastestVRRP},
	},
	{
		"Behind a source filter", "",
		[]string{filteredStop, filteredKill, filteredLoss},
		[]peer{standard, failingOver, defaultVRRP, fastestVRRP},
	},
}

// table returns a comparison in Markdown.
func (rs results) table(c comparison) string {
	rows := slices.DeleteFunc(slices.Clone(scenarios), func(sc scenario) bool { return !slices.Contains(c.rows, sc.name) })
	return grid(rows, c.columns, rs.cell)
}

// others returns a table with a row for each cell that no comparison has, or "" if there is none.
func (rs results) others() (rows string) {
	for _, sc := range scenarios {
		for _, p := range peers {
			compared := slices.ContainsFunc(comparisons, func(c comparison) bool {
				return slices.Contains(c.rows, sc.name) && slices.Contains(c.columns, p)
			})
			if cell := rs.cell(sc, p); !compared && cell != notMeasured {
				rows += fmt.Sprintf("| %s | %s | %s |\n", sc, p.name(), cell)
			}
		}
	}
	return below("| failure | program | time without an answer |\n| --- | --- | --- |\n", rows)
}

// below returns the rows of a table below its head, or "" if there are none.
func below(head, rows string) string {
	if rows == "" {
		return ""
	}
	return head + rows
}

// cell returns what the repetitions of a failure have shown of a peer.
func (rs results) cell(sc scenario, p peer) string {
	good := rs.of(p, sc.name)
	return counted(len(good), len(rs[key{p.name(), sc.name}])-len(good), func() string { return gapCell(sc, good) })
}

// counted returns a cell: its figures, if there are any, and of how many runs they are.
func counted(good, failed int, figures func() string) string {
	switch {
	case good == 0 && failed == 0:
		return notMeasured
	case good == 0:
		return fmt.Sprintf("%d failed", failed)
	case failed > 0:
		return fmt.Sprintf("%s (%d, and %d failed)", figures(), good, failed)
	}
	return fmt.Sprintf("%s (%d)", figures(), good)
}

// gapCell is the client's longest gap in milliseconds, and what else the client or the observer saw.
func gapCell(sc scenario, cell []result) string {
	text := spreadOf(cell, gapOf)
	switch open := len(where(cell, func(r result) bool { return r.open })); {
	case open == len(cell):
		return "no answer"
	case open > 0:
		text = "> " + text
	}
	var notes []string
	for _, r := range cell {
		notes = append(notes, r.note(sc))
	}
	for _, note := range slices.Compact(slices.Sorted(slices.Values(notes))) {
		runs := where(cell, func(r result) bool { return r.note(sc) == note })
		switch note {
		case "":
			continue
		case twoOwnersFor:
			note = fmt.Sprintf(note, spreadOf(runs, doubleOf))
		case movesAfter:
			note = fmt.Sprintf(note, median(valuesOf(runs, takenOverOf)).Seconds())
		}
		text += ", " + inSome(len(runs), len(cell), note)
	}
	return text
}

// The notes that have a figure.
const twoOwnersFor, movesAfter = "two owners for %s ms", "moves after %.1f s"

// note returns what the gap does not tell of a repetition, or "".
func (r result) note(sc scenario) string {
	switch {
	case r.double > 0 && r.leftOn != "":
		return "two owners"
	case r.double > 0:
		return twoOwnersFor
	case r.next == "" && sc.mayStay:
		return "stays"
	case r.next == "":
		return "not taken over"
	case r.returned:
		return "moves and returns"
	case sc.mayStay:
		return "moves"
	case r.takenOver > r.gap+time.Second:
		return movesAfter
	}
	return ""
}

// inSome returns a text that holds in n of all repetitions.
func inSome(n, of int, text string) string {
	if n == of {
		return text
	}
	return fmt.Sprintf("%s in %d of %d", text, n, of)
}
