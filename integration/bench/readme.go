package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// summaryHead begins the README's table. Its columns are summaryColumns.
const summaryHead = "| failure | consul-vip | with [the tutorial's file](examples/traefik.hcl) | keepalived, 1 s adverts | keepalived, 10 ms adverts |\n" +
	"| --- | --- | --- | --- | --- |\n"

var (
	summaryColumns = []peer{standard, tutorial, defaultVRRP, fastestVRRP}
	summaryRows    = []string{serviceCrash, plannedStop, processKilled, powerLoss, busyPort, leaderLoss, lossInOutage}

	// summaryTable matches the README's table.
	summaryTable = regexp.MustCompile(`(?m)^\| failure \| consul-vip \|.*\n(\|.*\n)*`)
	// leadingMedian matches the figure with which a cell of the page begins, in milliseconds.
	leadingMedian = regexp.MustCompile(`^[\d.]+`)
)

// summary returns the README's table. It takes the figures from the page and not from a run, so
// that a test can compare the two files.
func summary(page string) string {
	table := summaryHead
	for _, row := range summaryRows {
		var cells []string
		for _, p := range summaryColumns {
			cells = append(cells, plain(cellIn(page, row, p)))
		}
		if slices.ContainsFunc(cells, isMeasured) {
			table += fmt.Sprintf("| %s | %s |\n", row, strings.Join(cells, " | "))
		}
	}
	return table
}

// plain returns what matters most in a cell of the page, in a form that needs no legend.
func plain(cell string) string {
	figures, open := strings.CutPrefix(cell, "> ")
	ms, err := strconv.ParseFloat(leadingMedian.FindString(figures), 64)
	switch {
	case strings.Contains(cell, "two owners ("): // to the end of each run
		return "two owners"
	case strings.HasPrefix(cell, "no answer"):
		return "stays down"
	case err != nil, strings.HasSuffix(cell, "failed"):
		return cell
	}
	var flaws []string
	if open { // a run may end a second after the takeover, so it does not show that the address stays down
		flaws = append(flaws, "longer")
	}
	if strings.Contains(cell, "two owners") {
		flaws = append(flaws, "two owners")
	}
	if len(flaws) == 0 {
		return rounded(ms)
	}
	return rounded(ms) + ", at times " + strings.Join(flaws, " or ")
}

// rounded gives milliseconds only as precisely as they repeat on another machine.
func rounded(ms float64) string {
	switch {
	case ms < 20:
		return "under 20 ms"
	case ms < 95:
		return fmt.Sprintf("%.0f0 ms", ms/10)
	case ms < 5000:
		return fmt.Sprintf("%.1f s", ms/1000)
	}
	return fmt.Sprintf("%.0f s", ms/1000)
}

// cellIn returns the page's cell of a failure and a peer.
func cellIn(page, failure string, p peer) string {
	for table := range strings.SplitSeq(failuresSection.in(page)+serviceSection.in(page)+tutorialSection.in(page), "\n\n") {
		rows := strings.Split(table, "\n")
		for _, row := range rows {
			cells := strings.Split(row, "|")
			for i := 2; i < len(cells)-1 && strings.TrimSpace(cells[1]) == failure; i++ {
				if above := strings.Split(rows[0], "|")[i]; strings.TrimSpace(above) == p.name() {
					return strings.TrimSpace(cells[i])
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
