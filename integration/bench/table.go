package main

import (
	"fmt"
	"slices"
	"strings"
)

// notMeasured is the text of an empty cell.
const notMeasured = "–"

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
		if slices.ContainsFunc(cells, func(text string) bool { return text != notMeasured }) {
			fmt.Fprintf(&b, "| %s | %s |\n", r, strings.Join(cells, " | "))
		}
	}
	return b.String()
}

// table returns a table with a row for each of these failures and a column for every peer.
// cell returns the text of a cell for the repetitions that could be measured.
func (rs results) table(rows []scenario, cell func(scenario, []result) string) string {
	return grid(rows, peers, func(sc scenario, p peer) string {
		good := rs.of(p, sc.name)
		return counted(len(good), len(rs[key{p.name(), sc.name}])-len(good), func() string { return cell(sc, good) })
	})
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

// gapCell is the client's longest gap in milliseconds.
func gapCell(sc scenario, cell []result) string {
	stayed, open := 0, 0
	for _, r := range cell {
		if r.next == "" {
			stayed++
		}
		if r.open {
			open++
		}
	}
	text := spreadOf(cell, gapOf)
	if open > 0 {
		text = "> " + text
	}
	switch {
	case sc.mayStay && stayed > 0:
		text += ", " + inSome(stayed, len(cell), "stays")
	case stayed > 0:
		text += ", " + inSome(stayed, len(cell), "not taken over")
	}
	return text
}

// doubleCell is the time with two owners in milliseconds. It is a lower limit if the old
// owner still had the address at the end. An old owner without a cable has it unheard.
func doubleCell(_ scenario, cell []result) string {
	text := spreadOf(cell, doubleOf)
	switch {
	case slices.ContainsFunc(cell, func(r result) bool { return r.left && r.double > 0 }):
		return "> " + text
	case slices.ContainsFunc(cell, func(r result) bool { return r.left }):
		return text + ", still bound"
	}
	return text
}

// takenCell is the time until another host answered, in milliseconds.
func takenCell(_ scenario, cell []result) string {
	var moved []result
	for _, r := range cell {
		if r.next != "" {
			moved = append(moved, r)
		}
	}
	if len(moved) == 0 {
		return "never"
	}
	text := spreadOf(moved, takenOverOf)
	if never := len(cell) - len(moved); never > 0 {
		text += ", " + inSome(never, len(cell), "never")
	}
	return text
}

// inSome returns a text that holds in n of all repetitions.
func inSome(n, of int, text string) string {
	if n == of {
		return text
	}
	return fmt.Sprintf("%s in %d of %d", text, n, of)
}
