package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// summaryHead begins the README's table. Its columns are summaryColumns.
const summaryHead = "| failure | consul-vip | with `on_outage = \"failover\"` | keepalived, 1 s adverts | keepalived, 10 ms adverts | `consul lock` |\n" +
	"| --- | --- | --- | --- | --- | --- |\n"

var (
	summaryColumns = []peer{standard, failingOver, defaultVRRP, fastestVRRP, consulLock{}}
	summaryRows    = []string{plannedStop, agentRestart, processKilled, powerLoss, leaderLoss, lossInOutage, powerCut}

	// summaryTable matches the README's table.
	summaryTable = regexp.MustCompile(`(?m)^\| failure \| consul-vip \|.*\n(\|.*\n)*`)
	// details matches what the README leaves out of a cell: a maximum, and the number of runs.
	details = regexp.MustCompile(` / [\d.]+| \(\d.*\)$`)
)

// summary returns the README's table. It takes the figures from the page and not from a run, so
// that a test can compare the two files.
func summary(page string) string {
	table := summaryHead
	for _, row := range summaryRows {
		var cells []string
		for _, p := range summaryColumns {
			cells = append(cells, medianIn(page, row, p))
		}
		if tuned := medianIn(page, row, quickCheck); tuned != notMeasured {
			cells[0] += fmt.Sprintf(", or %s if [tuned](docs/reference/configuration.md#host_check--)", tuned)
		}
		if slices.ContainsFunc(cells, isMeasured) {
			table += fmt.Sprintf("| %s | %s |\n", row, strings.Join(cells, " | "))
		}
	}
	return table
}

// medianIn returns the page's cell of a failure and a peer, without its details.
func medianIn(page, failure string, p peer) string {
	for table := range strings.SplitSeq(failuresSection.in(page), "\n\n") {
		rows := strings.Split(table, "\n")
		for _, row := range rows {
			cells := strings.Split(row, "|")
			for i := 2; i < len(cells)-1 && strings.TrimSpace(cells[1]) == failure; i++ {
				// A comparison names the peer above the cell, and the other cases name it to the left.
				above, left := strings.Split(rows[0], "|")[i], cells[i-1]
				if strings.TrimSpace(above) == p.name() || strings.TrimSpace(left) == p.name() {
					return details.ReplaceAllString(strings.TrimSpace(cells[i]), "")
				}
			}
		}
	}
	return notMeasured
}

// rewriteReadme replaces the table in a file with the summary of a page.
func rewriteReadme(file, page string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if !summaryTable.Match(text) {
		return fmt.Errorf("%s has no table of failover times", file)
	}
	return os.WriteFile(file, summaryTable.ReplaceAllLiteral(text, []byte(summary(page))), 0o644)
}
